package mqtt

import (
	"slices"

	"weir/spec/assert"
)

// A stream at the far end of a link (leafqueue.go) may take messages more slowly than they cross, or not at all. The far end then parks those
// messages in a queue for the stream (leafparked.go). But one parked queue serves all leaf nodes of a hub, and would overflow while each
// of them has ample storage. So when the far end sends its filters, which say what subjects it wants, it adds the flag WantedLater to the
// filters of such a stream. That stream is called slow, and the messages for it stay in the leaf queue here.
//
// Suppose that a meter publishes readings for a full stream, and that a till publishes sales for a session. The next reading stays at the
// front of the queue, and all later messages of the meter wait behind it, so that they keep their order. The sales overtake the queue. When the
// stream has caught up, the far end sends its filters without WantedLater, and the readings cross.

// overtakingBytesMax bounds the unacknowledged deliveries that have overtaken a queue while a stream is slow. It may exceed the window,
// because the queue stands still then, so that they cannot starve it. The excess has its positions, and is sent as the window has room.
const overtakingBytesMax = 16 * LeafWindowBytesMax

// slowStreams is what a connected queue knows of the far end's streams that are far behind. It is zero while the queue is disconnected.
type slowStreams struct {
	// names is the latest LeafArgs.SlowStreams. Only operators see it.
	names string
	// filters counts the queue's filters with WantedLater. It is derived from the filters, and filters >= 0.
	filters int
}

func (s *slowStreams) any() bool { return s.filters > 0 }

// countSlow keeps slowStreams.filters up to date when a subscription is added (sign 1) or removed (sign -1). It does nothing for the
// subscription of a client, because only the filter of a leaf queue can have WantedLater.
func (sub *Subscription) countSlow(sign int) {
	if sub.want&WantedLater != 0 {
		q := sub.session.leaf
		q.slow.filters += sign
		assert.True(q.slow.filters >= 0, "a filter that ends was counted", q.serial)
	}
}

// isForSlowStream reports whether a message has to stay in the queue, because the stream for it is slow. It must not be used for a
// message that has its position already: the far end takes positions in order, so holding one back would hold back all later ones.
func (q *leafQueue) isForSlowStream(m *Queued) bool {
	return q.slow.any() && q.isOwedToStreams(m) && q.hasFilterFor(m, WantedLater)
}

// sendPastSlowStreams sends what can be sent now that the queue has recorded a list of filters from the far end. hadSlowStreams says
// whether any stream was slow before that list.
func (q *leafQueue) sendPastSlowStreams(hadSlowStreams bool, filters []Interest) {
	if hadSlowStreams {
		q.advance() // a stream may have caught up
	}
	isOfSlowStream := func(filter Interest) bool { return filter.Want&WantedLater != 0 }
	if slices.ContainsFunc(filters, isOfSlowStream) {
		// The messages of other publishers that are queued already must not wait for that stream. While a stream is slow, all
		// publishers count as quiet, so this sends each message that can pass without breaking the order of a topic or a publisher.
		q.sendQuietPublishers()
	}
}

// hasRoomToOvertake reports whether the deliveries that have overtaken the queue are below their bound. That bound is usualBytesMax, or
// overtakingBytesMax while a stream is slow.
func (q *leafQueue) hasRoomToOvertake(usualBytesMax int) bool {
	if q.slow.any() {
		return q.window.Usage().Overtaking < overtakingBytesMax
	}
	return q.window.Usage().Overtaking < int64(usualBytesMax)
}
