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
// through an outage. There is one exception: the filter of a stream does not count for a message that a hub passes
// from one site to another.
//
// The first list on each link is complete, and later lists may have only the changes. A filter travels as a LinkFilter.
// A leaf queue is implemented as an MQTT session whose client is the far end, so it stores each filter as a
// Subscription, and messages are matched against filters as against any subscriptions.

// unwanted is the Want without any bits, which stands for nobody.
const unwanted = 0

// Want returns who at the far end wants the messages of a filter. It is zero for the subscription of a client.
func (sub *Subscription) Want() Want { return sub.want }

// applySetFilters applies the operation SetLeafFilters, which brings a list of filters and some news from the far end.
// It records the filters, and then sends whatever they have unblocked.
func (q *leafQueue) applySetFilters(args *LeafArgs) {
	hadSlowStreams := q.slowStreams.any()
	q.setFilters(args)

	// The queue holds back the messages for a stream that the far end has lost, until the stream's filter returns.
	q.endWaitForRestoredStreams(args.Filters)
	// The far end reports what it has received. If it has lost retained messages, they are sent again.
	q.checkMarks(args.ReceivedPositions)

	// The queue also holds back the messages for a stream that is far behind, and lets the others pass them.
	if hadSlowStreams {
		q.advance() // such a stream may have caught up
	}
	q.overtakeSlowStreamsIfDue()
}

// setFilters records a list of filters from the far end, and the names of its slow streams. A complete list
// (args.IsCompleteList) replaces all former filters.
func (q *leafQueue) setFilters(args *LeafArgs) {
	t := q.session.table
	q.session.markChanged()
	t.meter.Work += cost.Of(len(args.Filters), cost.Visit)

	formerSlowFilters := q.slowStreams.filterCount
	isFirstList := args.IsCompleteList && !q.hasFilters
	if args.IsCompleteList {
		q.hasFilters = true
		t.leafQueues.stopAwaitingFilters(q)
		q.removeFiltersExcept(args.Filters)
	}
	for _, filter := range args.Filters {
		q.setFilter(filter.Pattern, filter.Want)
	}
	q.slowStreams.noteList(args, formerSlowFilters)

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
	for _, sub := range slices.Clone(q.session.subscriptions) {
		if !listed[sub.Filter.Pattern] {
			q.setFilter(sub.Filter.Pattern, unwanted)
		}
	}
}

// setFilter records who wants the messages of a pattern at the far end. With unwanted, it removes the filter.
func (q *leafQueue) setFilter(pattern string, want Want) {
	sub := &Subscription{Filter: Filter{Pattern: pattern}, want: want, session: &q.session}
	if want.Has(wantedDurably) {
		sub.Options.QoS = 1 // only for operators, who see the filter as a subscription
	}

	at, existed := q.session.findSubscription(sub.Filter)
	if existed {
		former := q.session.subscriptions[at]
		if former.want == want && former.Options == sub.Options {
			return
		}
		former.unindex()
		q.session.subscriptions = slices.Delete(q.session.subscriptions, at, at+1)
	}

	// A client's subscription would be refused if the table is over StateBytesMax. A filter is not, because the far end
	// could not be told. The server with the link bounds the number of filters instead.
	if want != unwanted {
		q.session.subscriptions = slices.Insert(q.session.subscriptions, at, sub)
		sub.index()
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

// wantInRoute returns the Want of this queue's filter for one pattern, or unwanted if it has none. r is the index entry
// that lists the filters of all queues with that pattern.
func (q *leafQueue) wantInRoute(r *route) Want {
	at := r.find(&q.session) // where the queue's filter is, or would be inserted
	if at < len(r.members) && r.members[at].session == &q.session {
		return r.members[at].want
	}
	return unwanted
}

// isDurable reports whether the far end needs a message of the queue even after an outage, by the filters that the
// queue has now.
func (q *leafQueue) isDurable(m *Queued) bool {
	wants := q.wantsThatKeep(m)
	return wants != unwanted && q.hasFilterFor(m, wants)
}

// wantsThatKeep returns the kinds of receivers whose filters make a queued message durable. There are none for a
// message at QoS 0, or for an old retained message that is sent again in case the far end lacks it.
func (q *leafQueue) wantsThatKeep(m *Queued) Want {
	if isResent(m) || m.PublishedAtQoS0 {
		return unwanted
	}
	return durableWants(EnvelopeFlags(m.EnvelopeFlags))
}

// isOwedToStreams reports whether a queued message is of a kind that streams at the far end get from the queue. It does
// not check that any stream has asked for the subject.
func (q *leafQueue) isOwedToStreams(m *Queued) bool { return q.wantsThatKeep(m).Has(WantedByStream) }
