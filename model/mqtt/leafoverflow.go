package mqtt

import (
	"slices"

	"weir/spec/assert"
)

// A stream at the far end may take messages more slowly than they cross, or not at all. The far end parks them in a queue of its own, but that
// queue serves a whole fleet, and would overflow while each site has ample storage. So the far end marks the subjects of such a stream with
// WantedLater, and their messages stay in the queue here.
//
// Suppose that a meter publishes readings for a full stream, and that a till publishes sales for a session. The next reading stays at the
// front of the queue, and all later messages of the meter wait behind it, so that they keep their order. The sales overtake the queue. When the
// stream has caught up, the far end names its subjects without WantedLater, and the readings cross.

// overtakingBytesMax bounds the messages that overtake a queue which waits for a stream. They starve nothing then, so they may exceed the window,
// and wait as deliveries until it has room.
const overtakingBytesMax = 16 * LeafWindowBytesMax

// overflow is what a linked queue knows of the streams at the far end that are far behind. It is zero while the queue is away.
type overflow struct {
	// streams is the latest LeafArgs.SlowStreams.
	streams string
	// filters counts the filters with WantedLater. It is derived.
	filters int
}

// waitsForStream reports whether the session is a leaf queue that keeps the messages of some stream.
func (s *Session) waitsForStream() bool { return s.leaf != nil && s.leaf.overflow.filters > 0 }

// countLater follows a subscription that begins (sign 1) or ends (-1).
func (s *Subscription) countLater(sign int) {
	if l := s.session.leaf; l != nil && wantOf(s)&WantedLater != 0 {
		l.overflow.filters += sign
		assert.True(l.overflow.filters >= 0, "a filter that ends was counted", s.session.serial)
	}
}

// keepsOverflow reports whether a message that is no delivery yet has to stay in its queue. A delivery is always sent: it has its number, so
// all that overtake it would have to wait too.
func (q *leafQueues) keepsOverflow(s *Session, m *Queued) bool {
	return s.waitsForStream() && forStreams(m) && q.selects(s, m, WantedLater)
}

// followOverflow follows a SelectLeaf. waited is the result of waitsForStream before it.
func (q *leafQueues) followOverflow(s *Session, waited bool, changes []Interest) {
	if waited {
		q.table.advance(s) // a stream may have caught up
	}
	if slices.ContainsFunc(changes, func(i Interest) bool { return i.Want&WantedLater != 0 }) {
		q.promoteQuiet(s)
	}
}

// mayOvertakeMore reports whether the deliveries that have overtaken a queue are within their bound. That is usualBytes, unless the queue waits
// for a stream.
func (s *Session) mayOvertakeMore(usualBytes int) bool {
	if s.waitsForStream() {
		return s.leaf.overtakingBytes < overtakingBytesMax
	}
	return s.leaf.overtakingBytes < int64(usualBytes)
}
