package mqtt

import (
	"math"
	"slices"

	"weir/model/mqtt/internal/window"
	"weir/spec/assert"
)

// This file lets a site keep the messages for a stream of its hub that cannot keep up.
//
// A site is a system with MQTT devices, and has a leaf connection to a central system, its hub. The site stores its
// messages for the hub in a leaf queue. The hub says which subjects it wants by sending a list of filters.
//
// If a stream at the hub is full or far behind, the hub at first parks the stream's messages: it stores them until the
// stream has room. But that storage serves all sites, and would overflow while each site has ample storage. So the hub
// pushes back: it adds the flag WantedBySlowStream to its filters for the stream's subjects. The stream is then called
// slow, and its messages stay in the site's queue.
//
// Other messages must not be stuck behind them. They overtake, as long as that keeps the order within each publisher
// and each topic. For example, a meter publishes readings for the slow stream, and a till publishes sales for a
// session:
//
//	queue:  reading 1, sale 1, reading 2, sale 2
//	sent:   sale 1, sale 2           while the stream is slow
//	sent:   reading 1, reading 2     once the hub has sent its filters without WantedBySlowStream
//
// A new message normally overtakes when it enters the queue. The messages that wait already are found by a search,
// which is repeated as acknowledgements make room, until all of them that may pass have done so.

// slowStreams is what a queue knows of the hub's slow streams.
type slowStreams struct {
	// names lists the slow streams in one text, which the hub has written. It is only shown to operators, and is empty
	// while the queue is disconnected.
	names string
	// filterCount counts the queue's filters with WantedBySlowStream. It is derived from the filters, and is never
	// negative.
	filterCount int
	// needsSearch is set if a message may be waiting although it could pass the slow streams. Only a queue with a slow
	// stream sets it.
	needsSearch bool
}

func (s *slowStreams) any() bool { return s.filterCount > 0 }

// noteList follows a list of filters that the queue has recorded. formerFilterCount is the filterCount before that.
func (s *slowStreams) noteList(list *LeafArgs, formerFilterCount int) {
	// A stream that becomes slow can block the messages behind its own. If one of several slow streams catches up, its
	// messages can be behind those of the others.
	isOfSlowStream := func(filter LinkFilter) bool { return filter.Want.Has(WantedBySlowStream) }
	mayHaveChanged := s.filterCount < formerFilterCount || slices.ContainsFunc(list.Filters, isOfSlowStream)
	s.names, s.needsSearch = list.SlowStreams, s.any() && (s.needsSearch || mayHaveChanged)
}

// countSlowStreamFilter updates filterCount when a filter is added (sign 1) or removed (sign -1). A queue stores each
// filter as a Subscription. The subscription of an MQTT client never has WantedBySlowStream, so it is not counted.
func (sub *Subscription) countSlowStreamFilter(sign int) {
	if sub.want.Has(WantedBySlowStream) {
		q := sub.session.leaf
		q.slowStreams.filterCount += sign
		assert.True(q.slowStreams.filterCount >= 0, "a filter that ends was counted", q.session.serial)
	}
}

// isForSlowStream reports whether a message has to stay in the queue, because the stream for it is slow.
//
// It applies only to messages that have never been sent. Once sent, a message has a number, and the hub takes numbers
// in order. Holding that message back would hold back all later ones too.
func (q *leafQueue) isForSlowStream(m *Queued) bool {
	if !q.slowStreams.any() {
		return false
	}
	// A matching filter is not enough, because streams get some messages in no case, such as those at QoS 0.
	return q.isOwedToStreams(m) && q.hasFilterFor(m, WantedBySlowStream)
}

// noteNewWaiting is called just before a new message joins those that wait. It may have to wait although it could pass
// a slow stream, for example because the window is full.
func (q *leafQueue) noteNewWaiting(m *Queued) {
	if q.slowStreams.any() && q.followsNoWaitingMessage(m) && !q.isForSlowStream(m) {
		q.slowStreams.needsSearch = true
	}
}

// overtakeSlowStreamsIfDue lets the waiting messages pass those for a slow stream. That takes a search of the whole
// queue, so it is done only if the queue stands still, the search may find something, and there is room for much.
func (q *leafQueue) overtakeSlowStreamsIfDue() {
	s := &q.session
	if !q.slowStreams.needsSearch || s.queue.Len() == 0 || q.isWindowCrowded() {
		return
	}
	if first := s.queue.Front(); !q.waitsForStream(&first) {
		return // the window is full, so an acknowledgement will follow
	}
	q.sendAheadOfBacklog(q.publishersWithAtMost(math.MaxInt32))
	q.slowStreams.needsSearch = q.isWindowCrowded() // the search may have run out of room
}

// isWindowCrowded reports whether more than half of the room for overtaking a slow stream is taken.
func (q *leafQueue) isWindowCrowded() bool {
	w := &q.session.window
	return w.Usage().Overtaking > overtakingBytesMax/2 || len(w.Deliveries()) > window.PacketIDs/2
}
