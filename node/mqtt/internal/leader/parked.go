package leader

import (
	"math"
	"slices"

	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/mqtt/internal/gatewaywire"
)

// The messages from leaf connections that a stream does not take are parked in a queue for that stream. Their senders have been told to
// delete them, so that queue must not overflow. It is only a buffer, and the leader tells the gateways how full it is:
//
//	the queue has reached   it is     and the gateways
//	a quarter of its bound  long      ask the senders to keep the stream's subjects, until the queue is empty
//	half of its bound       stalled   park no more, so that a link which still brings such messages waits
//
// The gateways learn that a commit late, and many links may bring a window at once. So beyond three quarters, the leader refuses to park.
//
// The queues of all streams share one bound. With 1,200 MB of room, leaf queues may hold 400 MB. The queue of one stream is then long from 100
// MB on, and each of two queues from 50 MB on.

// parkedStreams follows the queues of the streams of one account.
type parkedStreams struct {
	// now has the latest measurement. Its slices are never changed in place, so attachments may keep them.
	now gatewaywire.ParkedStreams
	// next is scratch space.
	next gatewaywire.ParkedStreams
}

// measureParked brings leafUpkeep.parked up to date, and reports whether it has changed.
func (ls *ledStream) measureParked() (changed bool) {
	p, table := &ls.leafs.parked, ls.group.Stream.MQTT()
	next := &p.next
	next.All, next.Long, next.Stalled = next.All[:0], next.Long[:0], next.Stalled[:0]
	for queue := range table.Parked() {
		next.All = append(next.All, queue.Stream)
	}

	for queue := range table.Parked() {
		quarters := ls.quartersUsed(queue, int64(len(next.All)))
		if (quarters >= 1 || slices.Contains(p.now.Long, queue.Stream)) && ls.leader.Groups.Version().Has(rules.MQTTSendersKeepOverflow) {
			next.Long = append(next.Long, queue.Stream)
		}
		if quarters >= 2 {
			next.Stalled = append(next.Stalled, queue.Stream)
		}
	}

	if changed = !next.Equal(&p.now); changed {
		p.now, p.next = p.next, gatewaywire.ParkedStreams{}
	}
	return changed
}

// quartersUsed returns how many quarters of its bound a queue has used, by its length, its storage or its memory. sharers is the number of queues.
func (ls *ledStream) quartersUsed(queue mqtt.ParkedQueue, sharers int64) int64 {
	storage, memory := int64(math.MaxInt64), int64(math.MaxInt64)
	if ls.group.Account != nil {
		storage = ls.leafRoom() / leafRoomShare
	}
	if ls.leader.Step.Budget > 0 {
		bound, _, _ := ls.memoryBounds()
		memory = bound.Bytes
	}

	quarters := func(used, bound int64) int64 { return used / max(bound/4, 1) }
	messages := int64(queue.Messages)
	return max(quarters(messages, int64(queue.Bound)), quarters(queue.Bytes, storage/sharers), quarters(messages*mqtt.BytesPerMessage, memory/sharers))
}

// parkedFor returns the stream for which an operation parks a message, or "".
func parkedFor(op *mqtt.Op) string {
	if op.Kind == mqtt.Park {
		return op.Leaf.Stream
	}
	return ""
}

// overfillsParked reports whether so many more bytes for the queue of a stream have to be refused. stream is a result of parkedFor.
func (ls *ledStream) overfillsParked(stream string, bytes int64) bool {
	if stream == "" || mqtt.OfImporter(stream) {
		return false
	}

	waiting, sharers := mqtt.ParkedQueue{Bound: mqtt.LeafQueueMax}, int64(1)
	for queue := range ls.group.Stream.MQTT().Parked() {
		if queue.Stream == stream {
			waiting = queue
		} else {
			sharers++
		}
	}
	// An empty queue takes a message of any size.
	waiting.Bytes += ls.room.storing
	if waiting.Bytes == 0 {
		return false
	}
	waiting.Bytes += bytes
	return ls.quartersUsed(waiting, sharers) >= 3
}

// addParked tells the gateway of a change in the queues of streams. That precedes the confirmation of the operations that have caused it.
func (a *attachment) addParked() {
	if a.stream.group.Stream.MQTT() == nil {
		return
	}
	if a.stream.measureParked() {
		a.stream.markBusy() // for the attachments that have had their turn
	}
	if now := &a.stream.leafs.parked.now; !now.Equal(&a.leafs.parked) {
		a.leafs.parked = *now
		a.add(now.Event())
	}
}
