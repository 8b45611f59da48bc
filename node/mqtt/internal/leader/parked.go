package leader

import (
	"math"
	"slices"

	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file keeps the queues of parked MQTT messages from overflowing.
//
// If a stream does not take a message that has crossed a link (a leaf connection), the receiving server parks the
// message: it stores the message in a queue for that stream in the session table, and acknowledges it to the sender
// (leafqueue/parking.go). The sender then deletes its copy, so a queue of parked messages must never overflow. The
// leader prevents that by slowing the inflow in three stages:
//
//	the queue has used   stage     and then
//	1/4 of its bound     slow      the gateways ask the senders to keep the stream's messages, until the queue is empty
//	2/4 of its bound     stalled   the gateways park no more, so a link that still brings such messages waits
//	3/4 of its bound     overfull  the leader refuses to park, and the senders repeat those messages later
//
// The gateways are the servers with the links. They learn of a stage one commit late, and meanwhile each of many links
// may bring a burst of messages. That is why the leader itself has to refuse in the last stage.
//
// The queues of all streams share one bound equally. For example, with 1,200 MB of room, leaf queues may hold 400 MB
// (leafroom.go). A single queue then reaches the first stage at 100 MB, and each of two queues at 50 MB.

// The stages, in quarters of a queue's bound.
const (
	slowQuarters     = 1
	stalledQuarters  = 2
	overfullQuarters = 3
)

// parkedStreams says which streams of one account have parked messages, and at which stage each queue is.
type parkedStreams struct {
	// latest is the last measurement. Its slices are never changed in place, so attachments may keep them.
	latest gatewaywire.ParkedStreams
	// scratch lets a measurement that finds no change allocate nothing.
	scratch gatewaywire.ParkedStreams
}

// measureParked brings parkedStreams.latest up to date for a session table that this server leads (a ledStream), and
// reports whether it has changed.
func (ls *ledStream) measureParked() (changed bool) {
	parked, table := &ls.parked, ls.group.Stream.MQTT()
	next := &parked.scratch
	next.All, next.Slow, next.Stalled = next.All[:0], next.Slow[:0], next.Stalled[:0]
	for queue := range table.ParkedQueues() {
		next.All = append(next.All, queue.Stream)
	}

	for queue := range table.ParkedQueues() {
		quarters := ls.quartersUsed(queue, int64(len(next.All)))
		// A queue stays slow until it is empty. Otherwise the filters at all senders would change with every few
		// messages.
		isSlow := quarters >= slowQuarters || slices.Contains(parked.latest.Slow, queue.Stream)
		if isSlow && ls.leader.Groups.Version().Has(rules.MQTTSendersKeepOverflow) {
			next.Slow = append(next.Slow, queue.Stream)
		}
		if quarters >= stalledQuarters {
			next.Stalled = append(next.Stalled, queue.Stream)
		}
	}

	if next.Equal(&parked.latest) {
		return false
	}
	parked.latest, parked.scratch = parked.scratch, gatewaywire.ParkedStreams{}
	return true
}

// quartersUsed returns how many whole quarters of its bound a queue has used. A queue has bounds on its length, its
// storage and its memory, and the nearest counts. queueCount is the number of queues that share the storage and the
// memory.
func (ls *ledStream) quartersUsed(queue mqtt.ParkedQueue, queueCount int64) int64 {
	storage, memory := int64(math.MaxInt64), int64(math.MaxInt64)
	if ls.group.Account != nil {
		storage = ls.storageForQueues() / leafRoomShare
	}
	if hasMemoryLimit := ls.leader.Step.Budget > 0; hasMemoryLimit {
		bound, _, _ := ls.memoryBounds()
		memory = bound.Bytes
	}

	quarters := func(used, bound int64) int64 { return used / max(bound/4, 1) }
	messages := int64(queue.Messages)
	return max(
		quarters(messages, int64(queue.MessagesMax)),
		quarters(queue.Bytes, storage/queueCount),
		quarters(messages*mqtt.BytesPerMessage, memory/queueCount),
	)
}

// parkedStreamOf returns the stream for which an operation parks a message, or "" for any other operation.
func parkedStreamOf(op *mqtt.Op) string {
	if op.Kind == mqtt.Park {
		return op.Leaf.Stream
	}
	return ""
}

// overfillsParked reports whether so many more bytes would make the queue of a stream overfull. stream is a result of
// parkedStreamOf.
func (ls *ledStream) overfillsParked(stream string, bytes int64) bool {
	// A refusal holds up the whole link. A stream of an importing account must not be able to do that, so its queue
	// drops messages instead.
	if stream == "" || mqtt.IsImporterStream(stream) {
		return false
	}

	queue, queueCount := mqtt.ParkedQueue{MessagesMax: mqtt.LeafQueueMax}, int64(1) // as for a stream that has no queue yet
	table := ls.group.Stream.MQTT()
	for existing := range table.ParkedQueues() {
		if existing.Stream == stream {
			queue = existing
		} else {
			queueCount++
		}
	}
	// The table does not show what is proposed and not yet applied. All of that may be for this queue.
	queue.Bytes += ls.room.storing
	if queue.Bytes == 0 {
		return false // an empty queue takes a message of any size, or a large message could never pass
	}
	queue.Bytes += bytes
	return ls.quartersUsed(queue, queueCount) >= overfullQuarters
}

// reportParkedStreams tells the gateway of one server, to which an attachment leads, which streams have parked
// messages, if that has changed. It must precede the confirmation of the operations that have parked them. Otherwise
// the gateway would take a stream's queue for empty, and let later messages overtake the parked ones.
func (a *attachment) reportParkedStreams() {
	ls := a.stream
	if ls.group.Stream.MQTT() == nil {
		return
	}
	if ls.measureParked() {
		ls.markBusy() // other attachments may have had their turn in this flush already
	}
	if latest := &ls.parked.latest; !latest.Equal(&a.parkedSent) {
		a.parkedSent = *latest
		a.add(latest.Event())
	}
}
