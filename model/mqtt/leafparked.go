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
// A parked queue reuses the type leafQueue, which otherwise keeps messages for another system. The stream takes the
// place of that system. When a parked queue grows, the senders are asked to keep the stream's messages, and when it is
// full, it refuses further ones.
//
// The stream must still store each message exactly once. Each message has a position, its number in the sender's queue,
// and a stream skips any position up to the highest that it has stored. Two things follow:
//
//   - A parked message keeps that position in its header, so it does no harm to park or to offer it twice.
//   - No message may be parked without the one before it, which its header names too. Suppose that there is no room to
//     park 7, and then room for 9. If 9 were parked, it would reach the stream first, and the stream would later skip 7.
//     So the queue refuses 9 as well, and both are offered again.
//
// Older releases had neither that check nor the push-back. Their log entries still have to replay with the same result,
// so the code asks whether an entry has the rule MQTTSendersKeepOverflow.

// parkedPrefix precedes the name of a stream in the id of its parked queue.
const parkedPrefix = LeafPrefix + "stream/"

// ImporterSeparator joins the names of a stream and of its account, as in "ORDERS of account SHOP". A parked queue has
// such a name if its stream is in another account, which imports the messages from the account of the link. The name of
// a stream has no spaces, so it cannot contain this text.
const ImporterSeparator = " of account "

// IsImporterStream reports whether the name of a parked queue is that of a stream in an importing account.
func IsImporterStream(stream string) bool { return strings.Contains(stream, ImporterSeparator) }

// isBoundedBySenders reports whether a mailbox, the message store of any session or queue, is that of a parked queue
// whose senders are asked to wait. Such a queue stays small, so its messages are never evicted to free storage or
// memory. The senders do not wait for a stream of an importing account, because another account must not be able to
// stop the link.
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
// differ in the result, so no replicated decision may depend on it.
func (t *Table) UnevictableBytes() (bytes int64) {
	for _, q := range t.leafQueues.parked {
		if q.session.isBoundedBySenders() {
			bytes += q.unackedBytes()
		}
	}
	return bytes
}

// park applies the operation Park, which adds a message to the parked queue of a stream. The outcome is Done, or
// NotParked if nothing was stored and the message has to be offered again.
func (set *leafQueues) park(g *Gateway, op *Op) Outcome {
	if !set.table.has(rules.MQTTSendersKeepOverflow) {
		return set.parkWithoutOrderCheck(g, op)
	}

	// A message without that header has zero positions, and is parked without a check of its order.
	offer, _, _ := marks.CutHeader(op.Message.Header)
	if !set.hasParked(op.Leaf.Stream, offer.After) {
		return NotParked // the message before this one was refused
	}
	q := set.queueThatAccepts(g, op)
	if q == nil {
		return NotParked
	}
	if !q.receivedPositions.Passed(offer.At) {
		q.receivedPositions.Advance(offer.At)
	}
	q.storeAndEnqueue(&op.Message)
	return Done
}

// parkWithoutOrderCheck is park for the log entries of older releases. Its outcome is Done, or Refused together with
// the end of the connection.
func (set *leafQueues) parkWithoutOrderCheck(g *Gateway, op *Op) Outcome {
	q := set.queueThatAccepts(g, op)
	if q == nil {
		// Only closing the connection can keep later messages from being parked ahead of this one.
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

// hasParked reports whether the queue of a stream has been given the message with a position. The zero position means
// that there is no message to wait for, so the result is then true.
func (set *leafQueues) hasParked(stream string, at marks.Position) bool {
	if at.Number == 0 {
		return true
	}
	return slices.ContainsFunc(set.parked, func(q *leafQueue) bool {
		return q.farEnd.ParkedStream == stream && q.receivedPositions.Passed(at)
	})
}

// queueThatAccepts returns the parked queue that takes the message of a Park, and creates the queue if necessary. It
// returns nil if the Park has to be refused.
func (set *leafQueues) queueThatAccepts(g *Gateway, op *Op) *leafQueue {
	t, stream := set.table, op.Leaf.Stream
	hasStorage := !set.storageFull && t.stream.Writable() && t.stream.HasRoom(&op.Message)
	if !hasStorage || stream == "" {
		return nil
	}

	q := set.findOrCreate(&LeafLogin{ParkedStream: stream}, g)
	if q == nil {
		return nil
	}

	// A full queue normally refuses the message, which then stays at the sender. In two cases it takes the message and
	// drops its oldest one: for the stream of another account, which must not hold up this account's link, and in the
	// log entries of older releases.
	isFull := q.session.queue.Len() >= q.currentLengthLimit()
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
				MessagesMax: q.currentLengthLimit(),
				Bytes:       q.unackedBytes(),
			}
			if info.Messages > 0 && !yield(info) {
				return
			}
		}
	}
}
