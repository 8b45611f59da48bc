package mqtt

import (
	"slices"

	"weir/model/cost"
)

// A leaf queue (leafqueue.go) has to know what the system at the far end of its link wants, even while the link is down. So the far end
// sends a list of filters. Each is a subject pattern with a Want, which says whether a stream, a persistent session or only some other
// subscription wants the messages. A filter arrives as an Interest, and the queue keeps it as a Subscription of its session.
//
// The first list of a connection is complete (LeafArgs.Whole), and later lists may have only changes. When the link fails, the queue keeps
// the filters of streams and persistent sessions, and forgets the others. The messages for those two are called durable.

// unwanted is the Want of a pattern for which a queue has no filter.
const unwanted = 0

// Want returns who wants the messages at the far end, if the subscription is a filter of a leaf queue, and otherwise no bits.
func (sub *Subscription) Want() Want { return sub.want }

// applySelectLeaf applies a SelectLeaf, which brings a list of filters and may bring the far end's marks.
func (q *leafQueue) applySelectLeaf(args *LeafArgs) {
	hadSlowStreams := q.slow.any()
	q.setFilters(args)
	q.updateAwaitedStreams(args.Interests)
	q.checkMarks(args.Received)
	q.sendPastSlowStreams(hadSlowStreams, args.Interests)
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
			q.setFilter(filter.Filter.Pattern, unwanted)
		}
	}
}

// setFilter records who wants the messages of a pattern at the far end. With unwanted, it removes the filter.
func (q *leafQueue) setFilter(pattern string, want Want) {
	filter := &Subscription{Filter: Filter{Pattern: pattern}, want: want, session: &q.Session}
	if want&wantedDurably != 0 {
		filter.Options.QoS = 1 // only for operators, who see the filter as a subscription
	}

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
	if want != unwanted {
		q.subscriptions = slices.Insert(q.subscriptions, at, filter)
		filter.index()
	}
}

// dropUnwantedOfOtherLeafNodes is called after the first list of filters. Until then, a hub's queue for a leaf node has taken the messages
// of all other leaf nodes, which are marked as Sideways. Even one second of their traffic could occupy a slow link for minutes.
func (q *leafQueue) dropUnwantedOfOtherLeafNodes() {
	q.extract(func(m Queued) (drop bool) {
		needsFilter := Passage(m.Passage)&Sideways != 0 && !m.Retain // all systems are to have the same retained values
		return needsFilter && !q.hasFilterFor(&m, durableWants(Sideways)|WantedLive)
	})
	q.advance()
}

// hasFilterFor reports whether the queue has a filter that matches a stored message, and whose Want has at least one bit of wants.
func (q *leafQueue) hasFilterFor(m *Queued, wants Want) bool {
	return slices.ContainsFunc(q.table.leafs.routesFor(m.Seq), func(r *route) bool { return q.wantIn(r)&wants != 0 })
}

// wantIn returns the want of this queue's filter in a route, or unwanted. A route has the filters of all queues with one pattern.
func (q *leafQueue) wantIn(r *route) Want {
	if at := r.find(&q.Session); at < len(r.members) && r.members[at].session == &q.Session {
		return r.members[at].want
	}
	return unwanted
}

// isDurable reports whether the far end needs a message of the queue even after an outage, by the filters that the queue has now.
func (q *leafQueue) isDurable(m *Queued) bool {
	wants := q.durableWantsFor(m)
	return wants != unwanted && q.hasFilterFor(m, wants)
}

// durableWantsFor returns the wants that would make a message of the queue durable. There are none if it was published at
// QoS 0, or if the message is a retained value that is only resent (leafsync.go).
func (q *leafQueue) durableWantsFor(m *Queued) Want {
	if isResent(m) || m.PublishedAtQoS0 {
		return unwanted
	}
	return durableWants(Passage(m.Passage))
}

// isOwedToStreams reports whether a stream at the far end has to get a message of the queue, provided that the stream has its subject.
func (q *leafQueue) isOwedToStreams(m *Queued) bool { return q.durableWantsFor(m)&WantedByStream != 0 }
