package mqtt

import (
	"slices"

	"weir/spec/assert"
)

// This file lets a site keep the messages for a stream of its hub that cannot keep up.
//
// A site sends the MQTT messages of its leaf queue to the hub. If the hub's stream is full or slow, the hub at first
// stores them in a waiting queue of its own (leafparked.go). But that one queue serves all sites, and would overflow
// while each site has ample storage. So the hub pushes back: it adds the flag WantedBySlowStream to the filters by
// which it asks for the stream's subjects. The stream is then called slow, and its messages stay in the site's queue.
//
// Other messages must not be stuck behind them. They overtake, as long as that keeps the order within each publisher
// and each topic. For example, a meter publishes readings for the slow stream, and a till publishes sales for a
// session:
//
//	queue:  reading 1, sale 1, reading 2, sale 2
//	sent:   sale 1, sale 2           while the stream is slow
//	sent:   reading 1, reading 2     once the hub has sent its filters without WantedBySlowStream

// overtakingBytesMax bounds the unacknowledged messages that have overtaken the queue while a stream is slow. Normally
// such messages get only a part of the link's window, so that they cannot starve the queue. Now the queue stands still
// anyway, so the bound is generous. The messages beyond the window are sent as acknowledgements make room.
const overtakingBytesMax = 16 * LeafWindowBytesMax

// slowStreams is what a connected queue knows of the far end's streams that are far behind. It is zero while the queue
// is disconnected.
type slowStreams struct {
	// names is the latest LeafArgs.SlowStreams. Only operators see it.
	names string
	// filterCount counts the queue's filters with WantedBySlowStream. It is derived from the filters, and is never
	// negative.
	filterCount int
}

func (s *slowStreams) any() bool { return s.filterCount > 0 }

// countSlowStreamFilter keeps filterCount up to date when a subscription is added (sign 1) or removed (sign
// -1). It does nothing for the subscription of a client, because only the filter of a leaf queue can have
// WantedBySlowStream.
func (sub *Subscription) countSlowStreamFilter(sign int) {
	if sub.want.Has(WantedBySlowStream) {
		q := sub.session.leaf
		q.slowStreams.filterCount += sign
		assert.True(q.slowStreams.filterCount >= 0, "a filter that ends was counted", q.session.serial)
	}
}

// isForSlowStream reports whether a message has to stay in the queue, because the stream for it is slow.
//
// It applies only to messages that have never been sent. Once sent, a message has a number, and the far end takes
// numbers in order. Holding that message back would hold back all later ones too.
func (q *leafQueue) isForSlowStream(m *Queued) bool {
	return q.slowStreams.any() && q.isOwedToStreams(m) && q.hasFilterFor(m, WantedBySlowStream)
}

// overtakeSlowStreams sends what a new list of filters from the far end has unblocked. hadSlowStreams says whether any
// stream was slow before that list.
func (q *leafQueue) overtakeSlowStreams(hadSlowStreams bool, filters []LinkFilter) {
	if hadSlowStreams {
		q.advance() // a stream may have caught up
	}
	isOfSlowStream := func(filter LinkFilter) bool { return filter.Want.Has(WantedBySlowStream) }
	if slices.ContainsFunc(filters, isOfSlowStream) {
		// The messages of other publishers that are queued already must not wait for that stream. While a stream is
		// slow, all publishers count as low-volume, so this sends each message that can pass without breaking the order
		// of a topic or a publisher.
		q.sendLowVolumeFirst()
	}
}

// hasRoomToOvertake reports whether the deliveries that have overtaken the queue are below their bound. That bound is
// usualBytesMax, or overtakingBytesMax while a stream is slow.
func (q *leafQueue) hasRoomToOvertake(usualBytesMax int) bool {
	usage := q.session.window.Usage()
	if q.slowStreams.any() {
		return usage.Overtaking < overtakingBytesMax
	}
	return usage.Overtaking < int64(usualBytesMax)
}
