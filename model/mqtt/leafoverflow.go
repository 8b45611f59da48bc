package mqtt

import (
	"slices"

	"weir/spec/assert"
)

// A stream at the far end may take messages more slowly than they cross, or not at all. The far end parks those messages (leafparked.go), but
// one parked queue serves a whole fleet, and would overflow while each site has ample storage. So the far end adds WantedLater to the filters
// of such a slow stream, and the messages for it stay in the queue here.
//
// Suppose that a meter publishes readings for a full stream, and that a till publishes sales for a session. The next reading stays at the
// front of the queue, and all later messages of the meter wait behind it, so that they keep their order. The sales overtake the queue. When the
// stream has caught up, the far end sends its filters without WantedLater, and the readings cross.

// overtakingBytesMax bounds the deliveries that have overtaken a queue while a stream is slow. The queue stands still then, so they cannot
// starve it, and may be more than the window. The excess waits in flight until the window has room.
const overtakingBytesMax = 16 * LeafWindowBytesMax

// slowStreams is what a connected queue knows of the far end's streams that are far behind. It is zero while the queue is disconnected.
type slowStreams struct {
	// names is the latest LeafArgs.SlowStreams. Only operators see it.
	names string
	// filters counts the queue's filters with WantedLater. It is derived from the filters, and filters >= 0.
	filters int
}

func (s *slowStreams) any() bool { return s.filters > 0 }

// countSlow follows a subscription that begins (sign 1) or ends (-1). Only the filter of a leaf queue can have WantedLater.
func (sub *Subscription) countSlow(sign int) {
	if sub.want&WantedLater != 0 {
		q := sub.session.leaf
		q.slow.filters += sign
		assert.True(q.slow.filters >= 0, "a filter that ends was counted", q.serial)
	}
}

// isForSlowStream reports whether a message has to stay in the queue, because the stream for it is slow. It is not asked for a message that
// is in flight. Such a message has its number, and the far end takes numbers in order, so holding it back would hold back all others.
func (q *leafQueue) isForSlowStream(m *Queued) bool {
	return q.slow.any() && q.isOwedToStreams(m) && q.hasFilterFor(m, WantedLater)
}

// followSlowStreams follows a list of filters from the far end. hadSlowStreams says whether any stream was slow before that list.
func (q *leafQueue) followSlowStreams(hadSlowStreams bool, filters []Interest) {
	if hadSlowStreams {
		q.advance() // a stream may have caught up
	}
	if namesSlowStream := slices.ContainsFunc(filters, func(i Interest) bool { return i.Want&WantedLater != 0 }); namesSlowStream {
		q.sendQuietPublishers() // the messages of other publishers that are queued already must not wait for that stream
	}
}

// hasRoomToOvertake reports whether the deliveries that have overtaken the queue are below their bound. That bound is usualBytes, unless a
// stream is slow.
func (q *leafQueue) hasRoomToOvertake(usualBytes int) bool {
	if q.slow.any() {
		return q.window.Usage().Overtaking < overtakingBytesMax
	}
	return q.window.Usage().Overtaking < int64(usualBytes)
}
