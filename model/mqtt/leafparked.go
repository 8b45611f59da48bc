package mqtt

import (
	"iter"
	"strings"

	"weir/model/rules"
)

// A message that has crossed a link may be meant for a stream that has no room for it. If the far end had to keep the message, that one stream
// would stop all topics of the link. So the gateway parks the message: it stores it in a queue for that stream, and then acknowledges it to
// the far end. Later messages for the stream are parked behind it, so that they stay in order.
//
// A gateway works off a parked queue as it does the queue of a link, with OpenLeaf and AckLeaf, and the stream takes the place of the far end.
// So a parked message also has a position, by which the stream takes it exactly once.

// parkedPrefix precedes the name of a stream in the id of its parked queue.
const parkedPrefix = LeafPrefix + "stream/"

// parkedQueue is the leaf queue for a stream of this system. Its login has only LeafLogin.Stream.
type parkedQueue struct{ leafQueue }

func (q *parkedQueue) listIn(set *leafQueues) *[]*leafQueue { return &set.parked }

// A stream gets its messages in the order in which they have crossed.
func (q *parkedQueue) allowsOvertaking() bool { return false }

// The messages have been acknowledged to the far end, so max_queued does not apply to them.
func (q *parkedQueue) lengthMax() int { return q.table.leafs.lengthMax() }

// An empty parked queue has nothing to remember. The next Park creates a new one.
func (q *parkedQueue) idleExpiry() uint32 { return 0 }

// OfAccount joins the name of a stream and that of its account in LeafLogin.Stream, if that account only imports the messages. The name of a
// stream has no spaces.
const OfAccount = " of account "

// OfImporter reports whether a LeafLogin.Stream names a stream of an importing account. Such a stream must not hold up a link, so its queue
// drops messages at its bound. The queue of any other stream refuses them.
func OfImporter(stream string) bool { return strings.Contains(stream, OfAccount) }

// park applies a Park that a connection of a gateway has sent.
func (set *leafQueues) park(g *Gateway, op *Op) Outcome {
	t := set.table
	q := set.queueWithRoomFor(g, op)
	if q == nil {
		// The connection may have sent further messages for the stream. They must not be parked without this one, so the connection ends,
		// and the far end sends all of them again.
		g.sessions[op.Conn].disconnect()
		return Refused
	}

	stored := t.store(&op.Message, ForeignPublisher)
	q.enqueue(stored)
	t.held.Release(stored.Seq)
	return Done
}

// queueWithRoomFor returns the parked queue for the message of a Park, which it creates if necessary. It returns nil if there is no room.
func (set *leafQueues) queueWithRoomFor(g *Gateway, op *Op) *leafQueue {
	t, stream := set.table, op.Leaf.Stream
	hasStorage := !set.storageFull && t.stream.Writable() && t.stream.HasRoom(&op.Message)
	if !hasStorage || stream == "" {
		return nil
	}

	q := set.findOrCreate(&LeafLogin{Stream: stream}, g)
	refusesWhenFull := !OfImporter(stream) && t.has(rules.MQTTSendersKeepOverflow) // otherwise the queue drops its oldest message
	if q == nil || q.queue.Len() >= q.kind.lengthMax() && refusesWhenFull {
		return nil
	}
	return q
}

// ParkedQueue describes the parked queue of a stream.
type ParkedQueue struct {
	Stream string
	// Messages and Bytes measure the messages that wait or are in flight. Replicas may differ in Bytes. Bound is as in LeafInfo.
	Messages, Bound int
	Bytes           int64
}

// Parked yields the parked queues that have messages, the oldest queue first.
func (t *Table) Parked() iter.Seq[ParkedQueue] {
	return func(yield func(ParkedQueue) bool) {
		for _, q := range t.leafs.parked {
			info := ParkedQueue{Stream: q.login.Stream, Messages: q.messages(), Bound: q.kind.lengthMax(), Bytes: q.queue.Bytes() + q.window.Usage().Bytes}
			if info.Messages > 0 && !yield(info) {
				return
			}
		}
	}
}
