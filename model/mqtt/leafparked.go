package mqtt

import (
	"iter"
	"slices"
	"strings"

	"weir/model/marks"
	"weir/model/rules"
)

// This file stores the messages that have arrived over a leaf connection for a stream that cannot take them.
//
// The sender deletes its messages in order, as they are acknowledged. If we waited for a full stream before
// acknowledging, that one stream would stop all topics of the connection. So the receiving server parks the message
// instead: it commits the message to a queue for that stream, and acknowledges it. Later messages for the stream are
// parked behind it. When the stream has room, a server reads the parked queue and gives the messages to the stream.
//
// The stream must still store each message exactly once. Each message has a position, its number in the sender's queue,
// and a stream skips any position up to the highest that it has stored. Two things follow:
//
//   - A parked message keeps that position in its header, so it does no harm to park or to offer it twice.
//   - No message may be parked without the one before it, which its header names too. Suppose that there is no room to
//     park 7, and then room for 9. If 9 were parked, it would reach the stream first, and the stream would later skip 7.
//     So the queue refuses 9 as well, and both are offered again.

// parkedPrefix precedes the name of a stream in the id of its parked queue.
const parkedPrefix = LeafPrefix + "stream/"

// parkedQueue is the leaf queue for a stream of this system. Its login has only LeafLogin.ParkedStream.
type parkedQueue struct{ leafQueue }

// The next four methods implement leafKind, and are what makes a parked queue differ from the queue of a link.
func (q *parkedQueue) listIn(set *leafQueues) *[]*leafQueue { return &set.parked }

// A stream gets its messages in the order in which they have crossed.
func (q *parkedQueue) allowsOvertaking() bool { return false }

// The messages have been acknowledged to the far end, so max_queued does not apply to them.
func (q *parkedQueue) currentLengthLimit() int { return q.session.table.leafQueues.hardLengthLimit() }

// An empty parked queue is removed at once. The next message creates a new one, which at worst parks a repetition that
// the stream then skips.
func (q *parkedQueue) idleExpiry() uint32 { return 0 }

// ImporterSeparator is part of the LeafLogin.ParkedStream for a stream of another account, which imports the messages
// from this one, as in "ORDERS of account SHOP". The name of a stream has no spaces, so it cannot contain this text.
const ImporterSeparator = " of account "

// IsImporterStream reports whether a LeafLogin.ParkedStream names a stream of an importing account.
func IsImporterStream(stream string) bool { return strings.Contains(stream, ImporterSeparator) }

// InboxPrefix begins the reply subjects under which a gateway awaits the answers of streams.
const InboxPrefix = "$MQTT.inbox."

// isBoundedBySenders reports whether a mailbox is a parked queue that makes its senders wait when it grows. Such a
// queue stays well within its share of storage and memory, so evictions spare it. The queue for a stream of an
// importing account does not qualify, because another account must not be able to stop the link.
func (box *mailbox) isBoundedBySenders() bool {
	if box.session == nil || !box.session.IsLeafQueue() {
		return false
	}
	login := &box.session.leaf.farEnd
	isForOwnStream := login.isForParkedQueue() && !IsImporterStream(login.ParkedStream)
	return isForOwnStream && box.table.has(rules.MQTTSendersKeepOverflow)
}

// unackedBytes returns the size of the messages that wait or are in flight.
func (q *leafQueue) unackedBytes() int64 {
	return q.session.queue.Bytes() + q.session.window.Usage().Bytes
}

// UnevictableBytes returns the size of the messages in the queues that are bounded by their senders. Replicas may
// differ in it.
func (t *Table) UnevictableBytes() (bytes int64) {
	for _, q := range t.leafQueues.parked {
		if q.session.isBoundedBySenders() {
			bytes += q.unackedBytes()
		}
	}
	return bytes
}

// park applies the operation Park, which adds a message to the parked queue of a stream.
func (set *leafQueues) park(g *Gateway, op *Op) Outcome {
	if !set.table.has(rules.MQTTSendersKeepOverflow) {
		return set.parkWithoutOrderCheck(g, op)
	}

	offer, _, _ := marks.CutHeader(op.Message.Header)
	if !set.hasParked(op.Leaf.Stream, offer.After) {
		return NotParked // the message before this one was refused
	}
	q := set.queueWithRoomFor(g, op)
	if q == nil {
		return NotParked
	}
	if !q.receivedPositions.Passed(offer.At) {
		q.receivedPositions.Advance(offer.At)
	}
	q.storeAndEnqueue(&op.Message)
	return Done
}

// parkWithoutOrderCheck is park for the log entries of older releases, whose queues did not remember positions.
func (set *leafQueues) parkWithoutOrderCheck(g *Gateway, op *Op) Outcome {
	q := set.queueWithRoomFor(g, op)
	if q == nil {
		// Only the end of the connection can keep its later messages from being parked ahead of this one.
		g.sessions[op.Conn].disconnect()
		return Refused
	}
	q.storeAndEnqueue(&op.Message)
	return Done
}

// storeAndEnqueue stores a message that only this queue gets.
func (q *leafQueue) storeAndEnqueue(m *Message) {
	t := q.session.table
	stored := t.store(m, ForeignPublisher)
	q.enqueue(stored)
	t.held.Release(stored.Seq) // stored messages count their references, and the queue has taken its own
}

// hasParked reports whether the queue of a stream has been given the message with a position. That is true of the zero
// position.
func (set *leafQueues) hasParked(stream string, at marks.Position) bool {
	if at.Number == 0 {
		return true
	}
	return slices.ContainsFunc(set.parked, func(q *leafQueue) bool {
		return q.farEnd.ParkedStream == stream && q.receivedPositions.Passed(at)
	})
}

// queueWithRoomFor returns the parked queue for the message of a Park, which it creates if necessary. It returns nil if
// the Park has to be refused.
func (set *leafQueues) queueWithRoomFor(g *Gateway, op *Op) *leafQueue {
	t, stream := set.table, op.Leaf.Stream
	hasStorage := !set.storageFull && t.stream.Writable() && t.stream.HasRoom(&op.Message)
	if !hasStorage || stream == "" {
		return nil
	}

	q := set.findOrCreate(&LeafLogin{ParkedStream: stream}, g)
	if q == nil {
		return nil
	}

	// A full queue normally refuses the message, which then stays at the far end. It takes the message and drops its
	// oldest one in two cases: the stream of another account must not hold up this account's link, and before
	// rules.MQTTSendersKeepOverflow no queue refused.
	isFull := q.session.queue.Len() >= q.kind.currentLengthLimit()
	dropsOldest := IsImporterStream(stream) || !t.has(rules.MQTTSendersKeepOverflow)
	if isFull && !dropsOldest {
		return nil
	}
	return q
}

// ParkedQueue describes the parked queue of a stream.
type ParkedQueue struct {
	Stream string
	// Messages counts the messages that wait or are in flight, and MessagesMax is how many may wait.
	Messages, MessagesMax int
	// Bytes is the size of the Messages. Replicas may differ in it, so no replicated decision may depend on it.
	Bytes int64
}

// ParkedQueues yields the parked queues that have messages, the oldest queue first.
func (t *Table) ParkedQueues() iter.Seq[ParkedQueue] {
	return func(yield func(ParkedQueue) bool) {
		for _, q := range t.leafQueues.parked {
			info := ParkedQueue{
				Stream:      q.farEnd.ParkedStream,
				Messages:    q.session.messageCount(),
				MessagesMax: q.kind.currentLengthLimit(),
				Bytes:       q.unackedBytes(),
			}
			if info.Messages > 0 && !yield(info) {
				return
			}
		}
	}
}
