package mqtt

import (
	"iter"
	"slices"
	"strings"

	"weir/model/marks"
	"weir/model/rules"
)

// A message that has crossed a link (leafqueue.go) may be meant for a stream of this system that has no room for it. If the far end had to
// keep the message, that one stream would stop all topics of the link. So the gateway, which is the server with the link, parks the message:
// it stores it in a queue for that stream, and then acknowledges it to the far end. Later messages for the stream are parked behind it, so
// that they stay in order.
//
// A gateway empties a parked queue as it does the queue of a link, with OpenLeaf and AckLeaf, but gives the messages to the stream. A parked
// message therefore has two positions:
//
//   - The position under which it has crossed the link is saved in its header. The stream skips a position that it has taken before, so it
//     stores the message once, however often the message is parked or offered.
//   - Its position in the parked queue serves only for the AckLeaf that removes it from there, once the stream has committed it.
//
// A message must not be parked without the one before it, or the stream would later skip that one. So the header also names the message before
// it, and the parked queue keeps marks just as a stream does (package marks). If it has no room for 7, it refuses 9 too, because 9 names 7.

// parkedPrefix precedes the name of a stream in the id of its parked queue.
const parkedPrefix = LeafPrefix + "stream/"

// parkedQueue is the leaf queue for a stream of this system. Its login has only LeafLogin.Stream.
type parkedQueue struct{ leafQueue }

func (q *parkedQueue) listIn(set *leafQueues) *[]*leafQueue { return &set.parked }

// A stream gets its messages in the order in which they have crossed.
func (q *parkedQueue) allowsOvertaking() bool { return false }

// The messages have been acknowledged to the far end, so max_queued does not apply to them.
func (q *parkedQueue) lengthMax() int { return q.table.leafs.lengthMax() }

// An empty parked queue is not worth keeping. The next Park creates a new one, and is at worst repeated for lack of the marks.
func (q *parkedQueue) idleExpiry() uint32 { return 0 }

// OfAccount is part of the LeafLogin.Stream for a stream of another account, which imports the messages from this one, as in
// "ORDERS of account SHOP". The name of a stream has no spaces, so it cannot contain this text.
const OfAccount = " of account "

// OfImporter reports whether a LeafLogin.Stream names a stream of an importing account.
func OfImporter(stream string) bool { return strings.Contains(stream, OfAccount) }

// InboxPrefix begins the reply subjects under which a gateway awaits the answers of streams.
const InboxPrefix = "$MQTT.inbox."

// isBoundedBySenders reports whether a mailbox is a parked queue whose overflow stays at the far ends. Such a queue stops growing well
// within its share of storage and memory, so it is never the cause of a shortage, and no eviction takes its messages.
func (box *mailbox) isBoundedBySenders() bool {
	if box.session == nil || box.session.leaf == nil {
		return false
	}
	stream := box.session.leaf.login.Stream
	return stream != "" && !OfImporter(stream) && box.table.has(rules.MQTTSendersKeepOverflow)
}

// UnevictableBytes returns the size of the messages in the queues that are bounded by their senders. Replicas may differ in it.
func (t *Table) UnevictableBytes() (bytes int64) {
	for _, q := range t.leafs.parked {
		if q.isBoundedBySenders() {
			bytes += q.queue.Bytes() + q.window.Usage().Bytes
		}
	}
	return bytes
}

// park applies a Park, which adds a message to the parked queue of a stream. op.Conn has the queue of the link that the message came over.
func (set *leafQueues) park(g *Gateway, op *Op) Outcome {
	t := set.table
	keepsMarks := t.has(rules.MQTTSendersKeepOverflow)
	offer, _, _ := marks.CutHeader(op.Message.Header)
	if keepsMarks && !set.hasParked(op.Leaf.Stream, offer.After) {
		return NotParked
	}

	q := set.queueWithRoomFor(g, op)
	switch {
	case q == nil && keepsMarks:
		return NotParked
	case q == nil:
		// Without marks, only the end of the connection keeps its later messages from being parked ahead of this one.
		g.sessions[op.Conn].disconnect()
		return Refused
	case keepsMarks && !q.received.Passed(offer.At):
		q.received.Advance(offer.At)
	}

	stored := t.store(&op.Message, ForeignPublisher)
	q.enqueue(stored)
	t.held.Release(stored.Seq) // the reference from store; the queue has taken its own
	return Done
}

// hasParked reports whether the queue of a stream has been given the message with a position. That is true of the zero position.
func (set *leafQueues) hasParked(stream string, at marks.Position) bool {
	return at.Number == 0 || slices.ContainsFunc(set.parked, func(q *leafQueue) bool { return q.login.Stream == stream && q.received.Passed(at) })
}

// queueWithRoomFor returns the parked queue for the message of a Park, which it creates if necessary. It returns nil if the Park has to
// be refused.
func (set *leafQueues) queueWithRoomFor(g *Gateway, op *Op) *leafQueue {
	t, stream := set.table, op.Leaf.Stream
	hasStorage := !set.storageFull && t.stream.Writable() && t.stream.HasRoom(&op.Message)
	if !hasStorage || stream == "" {
		return nil
	}

	q := set.findOrCreate(&LeafLogin{Stream: stream}, g)
	if q == nil {
		return nil
	}

	// A full queue normally refuses the message, which then stays at the far end. It takes the message and drops its oldest one in two
	// cases: the stream of another account must not hold up this account's link, and before rules.MQTTSendersKeepOverflow no queue refused.
	isFull := q.queue.Len() >= q.kind.lengthMax()
	dropsOldest := OfImporter(stream) || !t.has(rules.MQTTSendersKeepOverflow)
	if isFull && !dropsOldest {
		return nil
	}
	return q
}

// ParkedQueue describes the parked queue of a stream.
type ParkedQueue struct {
	Stream string
	// Messages counts the messages that wait or are in flight, and Bound is how many may wait.
	Messages, Bound int
	// Bytes is the size of the Messages. Replicas may differ in it, so no replicated decision may depend on it.
	Bytes int64
}

// Parked yields the parked queues that have messages, the oldest queue first.
func (t *Table) Parked() iter.Seq[ParkedQueue] {
	return func(yield func(ParkedQueue) bool) {
		for _, q := range t.leafs.parked {
			bytes := q.queue.Bytes() + q.window.Usage().Bytes
			info := ParkedQueue{Stream: q.login.Stream, Messages: q.messages(), Bound: q.kind.lengthMax(), Bytes: bytes}
			if info.Messages > 0 && !yield(info) {
				return
			}
		}
	}
}
