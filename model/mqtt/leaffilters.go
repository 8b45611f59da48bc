package mqtt

import (
	"slices"

	"weir/model/cost"
)

// This file keeps the filters of a leaf queue, which say what messages the queue takes.
//
// A leaf queue stores MQTT messages for the system at the far end of a leaf connection (a link). It has to know what
// that system wants even while the link is down, when it cannot ask. So the far end sends a list of filters in advance.
// A filter is a subject pattern together with a Want, a set of bits that says who is asking. For example, a site may
// send these to its hub:
//
//	pattern      Want                who asks               after the link fails
//	prices.>     WantedByStream      a stream               kept
//	commands.*   WantedBySession     a persistent session   kept
//	status       WantedWhileLinked   a clean session        forgotten
//
// A message at QoS 1 or 2 that matches one of the first two filters is called durable, because the queue keeps it
// through an outage.
//
// The first list on each link is complete, and later lists may have only the changes. A filter travels as a LinkFilter.
// The queue stores it as a Subscription of its session, so that the table can match filters like any subscriptions.

// unwanted is the Want of a pattern for which a queue has no filter.
const unwanted = 0

// Want returns who at the far end wants the messages of a filter. It is zero for the subscription of a client.
func (sub *Subscription) Want() Want { return sub.want }

// applySetFilters applies the operation SetLeafFilters, by which a gateway passes on a list of filters from the far
// end. It records the filters, and then sends whatever they have unblocked.
func (q *leafQueue) applySetFilters(args *LeafArgs) {
	hadSlowStreams := q.slowStreams.any()
	q.setFilters(args)
	q.updateMissingStreams(args.Filters) // a stream that was missing may have been restored
	q.checkMarks(args.ReceivedPositions) // the far end may turn out to have lost retained messages
	q.overtakeSlowStreams(hadSlowStreams, args.Filters)
}

// setFilters records a list of filters from the far end. A complete list (args.IsCompleteList) replaces all former
// filters.
func (q *leafQueue) setFilters(args *LeafArgs) {
	t := q.session.table
	q.session.markChanged()
	t.meter.Work += cost.Of(len(args.Filters), cost.Visit)

	isFirstList := args.IsCompleteList && !q.hasFilters
	if args.IsCompleteList {
		q.hasFilters = true
		t.leafQueues.stopAwaitingFilters(q)
		q.removeFiltersExcept(args.Filters)
	}
	for _, filter := range args.Filters {
		q.setFilter(filter.Pattern, filter.Want)
	}
	q.slowStreams.names = args.SlowStreams

	if isFirstList && q.session.queue.Len() > 0 {
		q.dropUnwantedOfOtherLeafNodes()
	}
}

// removeFiltersExcept removes the filters whose patterns a complete list does not have.
func (q *leafQueue) removeFiltersExcept(list []LinkFilter) {
	listed := make(map[string]bool, len(list))
	for _, filter := range list {
		listed[filter.Pattern] = true
	}
	for _, filter := range slices.Clone(q.session.subscriptions) {
		if !listed[filter.Filter.Pattern] {
			q.setFilter(filter.Filter.Pattern, unwanted)
		}
	}
}

// setFilter records who wants the messages of a pattern at the far end. With unwanted, it removes the filter.
func (q *leafQueue) setFilter(pattern string, want Want) {
	filter := &Subscription{Filter: Filter{Pattern: pattern}, want: want, session: &q.session}
	if want.Has(wantedDurably) {
		filter.Options.QoS = 1 // only for operators, who see the filter as a subscription
	}

	at, existed := q.session.findSubscription(filter.Filter)
	if existed {
		former := q.session.subscriptions[at]
		if former.want == want && former.Options == filter.Options {
			return
		}
		former.unindex()
		q.session.subscriptions = slices.Delete(q.session.subscriptions, at, at+1)
	}

	// A client's subscription would be refused if the table is over StateBytesMax. A filter is not, because the far end
	// could not be told. The gateway bounds the number of filters instead.
	if want != unwanted {
		q.session.subscriptions = slices.Insert(q.session.subscriptions, at, filter)
		filter.index()
	}
}

// dropUnwantedOfOtherLeafNodes cleans up a hub's queue for a new site, once the site's first filters have arrived.
//
// Until then the hub could not know what the site wants, and has queued everything for it, including the messages of
// all other sites. Even one second of a large fleet's traffic could occupy a slow link for minutes. So the messages of
// other sites now leave the queue unless a filter asks for them.
func (q *leafQueue) dropUnwantedOfOtherLeafNodes() {
	q.session.removeWaitingIf(func(m Queued) (drop bool) {
		fromOtherLeafNode := EnvelopeFlags(m.EnvelopeFlags).Has(BetweenLeafNodes)
		if !fromOtherLeafNode || m.Retain { // retained messages go to all systems, with or without a filter
			return false
		}
		return !q.hasFilterFor(&m, durableWants(BetweenLeafNodes)|WantedWhileLinked)
	})
	q.advance()
}

// hasFilterFor reports whether the queue has a filter that matches a stored message, and whose Want has at least one
// bit of wants.
func (q *leafQueue) hasFilterFor(m *Queued, wants Want) bool {
	t := q.session.table
	return slices.ContainsFunc(t.leafQueues.routesFor(m.Seq), func(r *route) bool { return q.wantInRoute(r).Has(wants) })
}

// wantInRoute returns the Want of this queue's filter in a route, or unwanted if it has none there. A route is the
// table's index entry for one pattern, and lists the filters of all queues with that pattern.
func (q *leafQueue) wantInRoute(r *route) Want {
	if at := r.find(&q.session); at < len(r.members) && r.members[at].session == &q.session {
		return r.members[at].want
	}
	return unwanted
}

// isDurable reports whether the far end needs a message of the queue even after an outage, by the filters that the
// queue has now.
func (q *leafQueue) isDurable(m *Queued) bool {
	wants := q.durableWantsFor(m)
	return wants != unwanted && q.hasFilterFor(m, wants)
}

// durableWantsFor returns who would have to ask for a queued message to make it durable. Nobody can if the message was
// published at QoS 0, or if it is a retained value that is only sent again in case the far end lacks it
// (leafresend.go).
func (q *leafQueue) durableWantsFor(m *Queued) Want {
	if isResent(m) || m.PublishedAtQoS0 {
		return unwanted
	}
	return durableWants(EnvelopeFlags(m.EnvelopeFlags))
}

// isOwedToStreams reports whether a queued message is of a kind that streams at the far end get from the queue. It does
// not check that any stream has asked for the subject.
func (q *leafQueue) isOwedToStreams(m *Queued) bool { return q.durableWantsFor(m).Has(WantedByStream) }
