package collector

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/model/mqtt"
	"weir/node/internal/budget"
	"weir/node/internal/mapping"
	"weir/node/monitor"
	"weir/node/multiraft"
)

// Devices sleep, so an MQTT session with fewer than abandonedQueue messages may be without its client for abandonedAfter.
const (
	abandonedQueue = 100
	abandonedAfter = 24 * time.Hour
	// abandonedPerAccount is how many of the largest such sessions are listed, and fullPerAccount how many of those that stop publishers.
	abandonedPerAccount = 10
	fullPerAccount      = 100
	// Sessions are listed at once if they have used 1/pressingShare of the room that they have. Storage that others have filled is not held
	// against sessions with less than 1/negligibleShare of the limit.
	pressingShare   = 4
	negligibleShare = 100
)

const (
	endSession  = "If the device will never return, delete its session and its queued messages with weir mqtt end."
	endMembers  = "If no member will return, delete the queued messages by ending each session that has this filter with weir mqtt end."
	keepSession = "A subscriber that must not lose messages needs a persistent session, and QoS 1 or 2."
	readFaster  = "Let the subscriber read and acknowledge faster, narrow its filters, or spread its work over a shared subscription."
	dropInstead = "To have sessions drop their oldest messages instead of stopping publishers, set max_queued in the mqtt block."
)

// checkSessions reports the sessions whose queues stop publishers, and those that will do so, or lose messages, if they go on growing.
func (d *diagnosis) checkSessions(g *Group) {
	if sessions := g.Stream.MQTT(); sessions != nil {
		full := sessions.LargestFull(fullPerAccount, d.step.Wall+int64(d.monoAge(d.step.Mono)))
		for _, s := range full {
			d.addFullQueue(g, &s)
		}
		listed := func(s mqtt.SessionInfo) bool {
			return slices.ContainsFunc(full, func(other mqtt.SessionInfo) bool { return other.Number == s.Number })
		}
		d.checkOfflineSessions(g, sessions, listed)
		d.checkSlowSessions(g, sessions, listed)
		d.checkLeafQueues(g, sessions)
	}
}

// queueOwner returns what a queue belongs to, its name, and the remedy if it is offline.
func queueOwner(s *mqtt.SessionInfo) (kind, name, offlineRemedy string) {
	if s.Shared != (mqtt.Filter{}) {
		return "shared MQTT subscription", mapping.FilterText(s.Shared), "Reconnect a member. " + endMembers
	}
	return "MQTT session", s.ClientID, "Reconnect the device. " + endSession
}

func (d *diagnosis) addFullQueue(g *Group, s *mqtt.SessionInfo) {
	kind, name, remedy := queueOwner(s)
	problem, state := monitor.ProblemMQTTAbandoned, "has no client"
	if s.Connected {
		problem, state, remedy = monitor.ProblemMQTTSlow, "is connected", readFaster
	}
	if s.Connected && s.Shared == (mqtt.Filter{}) {
		remedy += " A clean session that stays full is closed. " + keepSession
	}

	d.add(monitor.Problem{
		Kind: problem, Account: g.Entry.Account, Session: name,
		What: fmt.Sprintf("the %s %s, and its queue is full at %s (%d bytes), so publishes to its topics are refused (last %v ago)",
			kind, state, english.Plural(s.Queued+s.InFlight, "message", ""), max(s.BacklogBytes, s.QueuedBytes), d.age(s.Refusal.At).Round(time.Second)),
		Remedy: remedy + " " + dropInstead, Command: "weir mqtt sessions",
	})
}

func (d *diagnosis) checkSlowSessions(g *Group, sessions *mqtt.Table, listed func(mqtt.SessionInfo) bool) {
	length, bytes := d.pressingQueue(g)
	// Beside a queue that has taken all that it can, another has only a small share.
	if sessions.QueueMemory()/mqtt.BytesPerMessage >= length*(pressingShare-1) {
		length /= pressingShare
	}

	slow := func(backlog int, backlogBytes int64) bool {
		return int64(backlog) >= max(length, 1) || backlogBytes >= bytes
	}
	for _, s := range slices.DeleteFunc(sessions.LargestConnected(abandonedPerAccount, slow), listed) {
		kind, name, _ := queueOwner(&s)
		outlook := "it misses messages at QoS 0; at QoS 1 and 2, publishes are refused, and a clean session is closed"
		if s.Shared != (mqtt.Filter{}) {
			outlook = "publishes are refused"
		}
		if sessions.Limits().Drops() {
			outlook = "it loses messages"
		}
		d.add(monitor.Problem{
			Kind: monitor.ProblemMQTTSlow, Account: g.Entry.Account, Session: name,
			What: fmt.Sprintf("the %s is connected, but has fallen behind by %s (%d bytes); whenever its queue is full, %s",
				kind, english.Plural(s.Backlog+s.InFlight, "message", ""), s.BacklogBytes, outlook),
			Remedy:  readFaster,
			Command: "weir mqtt sessions",
		})
	}
}

func (d *diagnosis) checkOfflineSessions(g *Group, sessions *mqtt.Table, listed func(mqtt.SessionInfo) bool) {
	pressingLength, pressingBytes := d.pressingOffline(g, sessions)
	abandoned := func(leftAt int64, queued int, bytes int64) bool {
		return int64(queued) >= pressingLength || bytes >= pressingBytes || d.overdue(leftAt, queued)
	}

	var outlook, alternative string
	if !sessions.Limits().Drops() {
		outlook = "; when its queue is full, publishes to its topics are refused"
		alternative = " " + dropInstead
	}
	for _, s := range slices.DeleteFunc(sessions.LargestAbsent(abandonedPerAccount, abandoned), listed) {
		kind, name, remedy := queueOwner(&s)
		d.add(monitor.Problem{
			Kind: monitor.ProblemMQTTAbandoned, Account: g.Entry.Account, Session: name, Since: d.ago(d.age(s.LeftAt)),
			What: fmt.Sprintf("the %s has had no client for %v, and keeps %s (%d bytes)%s",
				kind, d.age(s.LeftAt).Round(time.Second), english.Plural(s.Queued, "message", ""), s.QueuedBytes, outlook),
			Remedy: remedy + alternative, Command: "weir mqtt sessions",
		})
	}
}

// overdue reports whether a queue of some length has been without a connection for too long.
func (d *diagnosis) overdue(leftAt int64, queued int) bool {
	if queued >= abandonedQueue {
		return d.age(leftAt) >= unreadAfter
	}
	return d.age(leftAt) >= abandonedAfter
}

// pressingQueue returns the length and the size from which one queue has used 1/pressingShare of its room.
func (d *diagnosis) pressingQueue(g *Group) (length, bytes int64) {
	length, bytes = mqtt.FullQueue/pressingShare, math.MaxInt64
	if memory := d.step.Budget.Part(budget.MQTTQueues); memory > 0 {
		length = min(length, memory/mqtt.BytesPerMessage/pressingShare)
	}

	// A lone queue is full when it holds as much as is still free. At a quarter of that size, seven times as much is free.
	_, own := multiraft.StreamRoom(g.Stream)
	for _, room := range [...]multiraft.Room{g.ServerRoom, g.AccountRoom, own} {
		if room.Limit > 0 {
			bytes = min(bytes, max(room.Free/(2*pressingShare-1), room.Limit/negligibleShare))
		}
	}
	return length, bytes
}

// pressingOffline returns the length and the size from which a queue is listed, however briefly its client has been away. Memory and
// storage are shared, so if the offline queues are pressing together, each of at least the average size is listed.
func (d *diagnosis) pressingOffline(g *Group, sessions *mqtt.Table) (length, bytes int64) {
	var queues, totalLength, totalBytes int64
	sessions.LargestAbsent(1, func(_ int64, queued int, bytes int64) bool {
		queues, totalLength, totalBytes = queues+1, totalLength+int64(queued), totalBytes+bytes
		return false
	})

	length, bytes = d.pressingQueue(g)
	if queues > 0 && totalLength >= length && d.step.Budget.Part(budget.MQTTQueues) > 0 {
		length = min(length, totalLength/queues)
	}
	// A message that waits in several queues is stored once.
	if queues > 0 && min(totalBytes, int64(g.Stream.State().Bytes)) >= bytes {
		bytes = totalBytes / queues
	}
	return length, bytes
}
