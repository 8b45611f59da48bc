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
// message: it stores the message in a queue for that stream, and acknowledges it to the sender. The sender then deletes
// its copy, so a queue of parked messages must not overflow.
//
// These queues are in the session table, the replicated state of an account's MQTT sessions. The leader of that table
// (a ledStream) measures them, and reports to each server with links through its channel to that server (an
// attachment). The inflow is slowed in three stages:
//
//	the queue has used   stage     and then
//	1/4 of its bound     slow      the servers ask the senders to keep the stream's messages, until it is below 1/32
//	2/4 of its bound     stalled   the servers park no more, so a link that still brings such messages waits
//	3/4 of its bound     overfull  the leader refuses to park, and the senders repeat those messages later
//
// The servers learn of a stage one commit late, and meanwhile each of many links may bring a burst of messages. That is
// why the leader itself has to refuse in the last stage.
//
// The exception is a stream of another account that imports the messages. A refusal holds up the whole link, which
// another account must not be able to do. So the leader never refuses for such a stream, whose queue drops messages
// when it is full.
//
// A queue has three bounds: on its length, its storage and its memory. The queues of all streams together may use a
// third of the storage that is free or taken by queued messages, and divide that equally. With 1,200 MB, a single queue
// has a bound of 400 MB and becomes slow at 100 MB, and each of two queues becomes slow at 50 MB. They divide the
// memory equally too.

// The stages begin when a queue has used so many parts of its bound. The slow stage ends below resumeParts.
const (
	partsOfBound  = 32
	resumeParts   = 1
	slowParts     = partsOfBound / 4
	stalledParts  = 2 * slowParts
	overfullParts = 3 * slowParts
)

// parkedStreams says which streams of one account have parked messages, and at which stage each queue is.
type parkedStreams struct {
	// latest is the last measurement. Its slices are never changed in place, so attachments may keep them.
	latest gatewaywire.ParkedStreams
	// scratch lets a measurement that finds no change allocate nothing.
	scratch gatewaywire.ParkedStreams
}

// measureParked brings parkedStreams.latest up to date, and reports whether it has changed.
func (ls *ledStream) measureParked() (changed bool) {
	parked, table := &ls.parked, ls.group.Stream.MQTT()
	next := &parked.scratch
	next.All, next.Slow, next.Stalled = next.All[:0], next.Slow[:0], next.Stalled[:0]
	for queue := range table.ParkedQueues() {
		next.All = append(next.All, queue.Stream)
	}

	for queue := range table.ParkedQueues() {
		parts := ls.partsUsed(queue, int64(len(next.All)))
		// A queue stays slow until it is nearly empty. Otherwise the senders would be told to stop and to resume with
		// every few messages. It may never be quite empty, because senders of older releases do not stop.
		isSlow := parts >= slowParts || parts >= resumeParts && slices.Contains(parked.latest.Slow, queue.Stream)
		// Older servers do not know the slow stage, so it is used only once the whole cluster is upgraded.
		if isSlow && ls.leader.Groups.Version().Has(rules.MQTTSendersKeepOverflow) {
			next.Slow = append(next.Slow, queue.Stream)
		}
		if parts >= stalledParts {
			next.Stalled = append(next.Stalled, queue.Stream)
		}
	}

	if next.Equal(&parked.latest) {
		return false
	}
	parked.latest, parked.scratch = parked.scratch, gatewaywire.ParkedStreams{}
	return true
}

// partsUsed returns how many whole parts of its bound a queue has used. Of the three bounds, the one that is
// closest to being reached decides. queueCount is the number of queues that share the storage and the memory.
func (ls *ledStream) partsUsed(queue mqtt.ParkedQueue, queueCount int64) int64 {
	parts := func(used, bound int64) int64 { return used * partsOfBound / max(bound, 1) }
	messages := int64(queue.Messages)
	return max(
		parts(messages, int64(queue.MessagesMax)),
		parts(queue.Bytes, ls.parkedStorageMax()/queueCount),
		parts(messages*mqtt.BytesPerMessage, ls.parkedMemoryMax()/queueCount),
	)
}

// parkedStorageMax returns the storage that all queues of parked messages may use together.
func (ls *ledStream) parkedStorageMax() int64 {
	if ls.group.Account == nil {
		return math.MaxInt64 // the limits are not known without the account
	}
	return ls.queueRoom() / mqtt.LeafBoundDivisor
}

// parkedMemoryMax returns the memory that all queues of parked messages may use together.
func (ls *ledStream) parkedMemoryMax() int64 {
	if bytes, isLimited := ls.queueMemoryLimit(); isLimited {
		return bytes
	}
	return math.MaxInt64
}

// refusesToPark reports whether so many more bytes would make the queue of a stream overfull.
func (ls *ledStream) refusesToPark(stream string, bytes int64) bool {
	if mqtt.IsImporterStream(stream) {
		return false // another account must not be able to hold up the link
	}

	queue, queueCount := ls.parkedQueueOf(stream)
	// The table does not show the messages that are proposed and not yet applied. All of them may be for this queue.
	proposedBytes := ls.room.storing
	if queue.Bytes+proposedBytes == 0 {
		return false // the first message may have any size, or a large message could never pass
	}
	queue.Bytes += proposedBytes + bytes
	return ls.partsUsed(queue, queueCount) >= overfullParts
}

// parkedQueueOf returns the size of a stream's queue, and the number of all queues including that one. A stream that
// has no queue yet counts as having an empty one.
func (ls *ledStream) parkedQueueOf(stream string) (queue mqtt.ParkedQueue, queueCount int64) {
	queue, queueCount = mqtt.ParkedQueue{MessagesMax: mqtt.LeafQueueMax}, 1
	table := ls.group.Stream.MQTT()
	for existing := range table.ParkedQueues() {
		if existing.Stream == stream {
			queue = existing
		} else {
			queueCount++
		}
	}
	return queue, queueCount
}

// reportParkedStreams tells one server which streams have parked messages, if that has changed. The report must precede
// the confirmation of the operations that have parked the messages. Otherwise the server would take a stream's queue
// for empty, and let later messages overtake the parked ones.
func (a *attachment) reportParkedStreams() {
	ls := a.stream
	if ls.group.Stream.MQTT() == nil {
		return
	}
	if ls.measureParked() {
		ls.markBusy() // asks for another round of reports, because other servers may just have got the old measurement
	}
	if latest := &ls.parked.latest; !latest.Equal(&a.parkedSent) {
		a.parkedSent = *latest
		a.add(latest.Event())
	}
}
