package mqtt

import (
	"slices"

	"weir/model/cost"
	"weir/model/mqtt/internal/codec"
)

// A leaf queue has to know what its far end wants even while the link is down. So the far end sends a list of filters, each a subject pattern
// with a Want, and the queue keeps them as the subscriptions of its session. The first list of a connection is complete, and later lists
// have only changes. When the link fails, the queue keeps the filters of streams and persistent sessions, and forgets the others.

// Want returns who wants the messages at the far end, if the subscription is a filter of a leaf queue, and otherwise 0.
func (sub *Subscription) Want() Want { return sub.want }

// applySelect applies a SelectLeaf.
func (q *leafQueue) applySelect(args *LeafArgs) {
	hadSlowStreams := q.slow.any()
	q.setFilters(args)
	q.noteNamedStreams(args.Interests)
	q.checkMarks(args.Received)
	q.followSlowStreams(hadSlowStreams, args.Interests)
}

// setFilters records a list of filters from the far end.
func (q *leafQueue) setFilters(args *LeafArgs) {
	t := q.table
	q.touch()
	t.meter.Work += cost.Of(len(args.Interests), cost.Visit)

	isFirstList := args.Whole && !q.hasFilters
	if args.Whole {
		q.hasFilters = true
		t.leafs.stopAwaitingFilters(q)
		q.removeFiltersExcept(args.Interests)
	}
	for _, i := range args.Interests {
		q.setFilter(i.Pattern, i.Want)
	}
	q.slow.names = args.SlowStreams

	if isFirstList && q.queue.Len() > 0 {
		q.dropUnwantedOfOtherLeafNodes()
	}
}

// removeFiltersExcept removes the filters whose patterns a complete list does not have.
func (q *leafQueue) removeFiltersExcept(list []Interest) {
	listed := make(map[string]bool, len(list))
	for _, i := range list {
		listed[i.Pattern] = true
	}
	for _, filter := range slices.Clone(q.subscriptions) {
		if !listed[filter.Filter.Pattern] {
			q.setFilter(filter.Filter.Pattern, 0)
		}
	}
}

// setFilter records who wants the messages of a pattern at the far end. A want of 0 removes the filter.
func (q *leafQueue) setFilter(pattern string, want Want) {
	// The QoS is only for operators, who see the filter as a subscription.
	filter := &Subscription{Filter: Filter{Pattern: pattern}, Options: Options{QoS: uint8(codec.Bit(want&wantedDurably != 0))}, want: want, session: &q.Session}
	at, existed := q.findSubscription(filter.Filter)
	if existed {
		former := q.subscriptions[at]
		if former.want == want && former.Options == filter.Options {
			return
		}
		former.unindex()
		q.subscriptions = slices.Delete(q.subscriptions, at, at+1)
	}

	// The filters may exceed StateBytesMax, because nobody could be told of a refusal. The gateway bounds their number instead.
	if want != 0 {
		q.subscriptions = slices.Insert(q.subscriptions, at, filter)
		filter.index()
	}
}

// dropUnwantedOfOtherLeafNodes follows the first list of filters. Until then, the queue has taken the messages of all other leaf nodes. In a
// large fleet, those of one second would occupy a slow link for minutes.
func (q *leafQueue) dropUnwantedOfOtherLeafNodes() {
	q.extract(func(m Queued) bool {
		needsFilter := Passage(m.Passage)&Sideways != 0 && !m.Retain
		return needsFilter && !q.hasFilterFor(&m, durableWants(Sideways)|WantedLive)
	})
	q.advance()
}

// hasFilterFor reports whether the queue has a filter that matches a stored message, and has any of some wants.
func (q *leafQueue) hasFilterFor(m *Queued, wants Want) bool {
	return slices.ContainsFunc(q.table.leafs.routesFor(m.Seq), func(r *route) bool { return q.wantIn(r)&wants != 0 })
}

// wantIn returns the want of the queue's filter with the pattern of a route, or 0 if the queue has no such filter.
func (q *leafQueue) wantIn(r *route) Want {
	if at := r.find(&q.Session); at < len(r.members) && r.members[at].session == &q.Session {
		return r.members[at].want
	}
	return 0
}

// isDurable reports whether the far end needs a message of the queue even after an outage, by the filters that the queue has now.
func (q *leafQueue) isDurable(m *Queued) bool {
	wants := q.wantsThatKeep(m)
	return wants != 0 && q.hasFilterFor(m, wants)
}

// wantsThatKeep returns the wants that would make a message of the queue durable. There are none if its publisher has got no acknowledgement,
// or if the message is a retained value that is only sent again.
func (q *leafQueue) wantsThatKeep(m *Queued) Want {
	if m.Initial || m.PublishedAtQoS0 {
		return 0
	}
	return durableWants(Passage(m.Passage))
}

// isOwedToStreams reports whether a stream at the far end has to get a message of the queue, provided that the stream has its subject.
func (q *leafQueue) isOwedToStreams(m *Queued) bool { return q.wantsThatKeep(m)&WantedByStream != 0 }
