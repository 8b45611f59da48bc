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

// checkSessions reports the offline sessions whose queues will have publishes refused, or messages dropped, if they go on growing.
func (d *diagnosis) checkSessions(g *Group) {
	sessions := g.Stream.MQTT()
	if sessions == nil {
		return
	}

	pressingLength, pressingBytes := d.pressingQueue(g, sessions)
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
		outlook = "; when its queue or the storage is full, publishes are refused"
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

// pressingQueue returns the length and the size from which a queue is listed, however briefly its client has been away. Memory and
// storage are shared, so if the offline queues are pressing together, each of at least the average size is listed.
func (d *diagnosis) pressingQueue(g *Group, sessions *mqtt.Table) (length, bytes int64) {
	var queues, totalLength, totalBytes int64
	sessions.LargestAbsent(1, func(_ int64, queued int, bytes int64) bool {
		queues, totalLength, totalBytes = queues+1, totalLength+int64(queued), totalBytes+bytes
		return false
	})

	length, bytes = math.MaxInt64, math.MaxInt64
	if memory := d.step.Budget.Part(budget.MQTTQueues); memory > 0 {
		length = memory / mqtt.BytesPerMessage / pressingShare
	}

	_, own := multiraft.StreamRoom(g.Stream)
	for _, room := range [...]multiraft.Room{g.ServerRoom, g.AccountRoom, own} {
		if room.Limit > 0 {
			bytes = min(bytes, max(room.Free/(pressingShare-1), room.Limit/negligibleShare))
		}
	}

	if queues > 0 && totalLength >= length {
		length = totalLength / queues
	}
	// A message that waits in several queues is stored once.
	if queues > 0 && min(totalBytes, int64(g.Stream.State().Bytes)) >= bytes {
		bytes = totalBytes / queues
	}
	return min(length, mqtt.FullQueue/pressingShare), bytes
}
