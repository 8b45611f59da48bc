package collector

import (
	"fmt"
	"math"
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
	// abandonedPerAccount is how many of the largest such sessions are listed.
	abandonedPerAccount = 10
	// Sessions are listed at once if they have used 1/pressingShare of the room that they have. Storage that others have filled is not held
	// against sessions with less than 1/negligibleShare of the limit.
	pressingShare   = 4
	negligibleShare = 100
)

const (
	endSession = "If the device will never return, delete its session and its queued messages with weir mqtt end."
	endMembers = "If no member will return, delete the queued messages by ending each session that has this filter with weir mqtt end."
)

// checkSessions reports the sessions whose queues will have publishes refused, or messages dropped, if they go on growing.
func (d *diagnosis) checkSessions(g *Group) {
	if sessions := g.Stream.MQTT(); sessions != nil {
		d.checkOfflineSessions(g, sessions)
		d.checkSlowSessions(g, sessions)
	}
}

func (d *diagnosis) checkSlowSessions(g *Group, sessions *mqtt.Table) {
	length, bytes := d.pressingQueue(g)
	// Beside a queue that has taken all that it can, another has only a small share.
	if sessions.QueueMemory()/mqtt.BytesPerMessage >= length*(pressingShare-1) {
		length /= pressingShare
	}

	slow := func(backlog int, backlogBytes int64) bool {
		return int64(backlog) >= max(length, 1) || backlogBytes >= bytes
	}
	for _, s := range sessions.LargestConnected(abandonedPerAccount, slow) {
		kind, name := "MQTT session", s.ClientID
		outlook := "it misses messages at QoS 0; at QoS 1 and 2, publishes are refused, and a clean session is closed"
		if s.Shared != (mqtt.Filter{}) {
			kind, name, outlook = "shared MQTT subscription", mapping.FilterText(s.Shared), "publishes are refused"
		}
		if sessions.Limits().Drops() {
			outlook = "it loses messages"
		}
		d.add(monitor.Problem{
			Kind: monitor.ProblemMQTTSlow, Account: g.Entry.Account, Session: name,
			What: fmt.Sprintf("the %s is connected, but has fallen behind by %s (%d bytes); when its queue is full, %s",
				kind, english.Plural(s.Backlog+s.InFlight, "message", ""), s.BacklogBytes, outlook),
			Remedy:  "Let the subscriber read and acknowledge faster, narrow its filters, or spread its work over a shared subscription.",
			Command: "weir mqtt sessions",
		})
	}
}

func (d *diagnosis) checkOfflineSessions(g *Group, sessions *mqtt.Table) {
	pressingLength, pressingBytes := d.pressingOffline(g, sessions)
	abandoned := func(leftAt int64, queued int, bytes int64) bool {
		switch {
		case int64(queued) >= pressingLength || bytes >= pressingBytes:
			return true
		case queued >= abandonedQueue:
			return d.age(leftAt) >= unreadAfter
		default:
			return d.age(leftAt) >= abandonedAfter
		}
	}

	var outlook, alternative string
	if !sessions.Limits().Drops() {
		outlook = "; when its queue is full, publishes to its topics are refused"
		alternative = " To have sessions drop their oldest messages instead of stopping publishers, set max_queued in the mqtt block."
	}
	for _, s := range sessions.LargestAbsent(abandonedPerAccount, abandoned) {
		kind, name, remedy := "MQTT session", s.ClientID, "Reconnect the device. "+endSession
		if s.Shared != (mqtt.Filter{}) {
			kind, name, remedy = "shared MQTT subscription", mapping.FilterText(s.Shared), "Reconnect a member. "+endMembers
		}
		d.add(monitor.Problem{
			Kind: monitor.ProblemMQTTAbandoned, Account: g.Entry.Account, Session: name, Since: d.ago(d.age(s.LeftAt)),
			What: fmt.Sprintf("the %s has had no client for %v, and keeps %s (%d bytes)%s",
				kind, d.age(s.LeftAt).Round(time.Second), english.Plural(s.Queued, "message", ""), s.QueuedBytes, outlook),
			Remedy: remedy + alternative, Command: "weir mqtt sessions",
		})
	}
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
