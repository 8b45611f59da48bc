package leafqueue

import (
	"weir/model/marks"
	"weir/model/mqtt"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file exchanges the filters by which two linked systems tell each other what MQTT messages they want.
//
// While a leaf connection is down, a site queues only the messages that its hub has asked for in advance, and the same
// holds in the other direction. A filter is a subject pattern, together with who wants it: a stream, a persistent
// session, or just some subscriber. A stream that is far behind is marked as slow, and the far end then holds its
// messages back.
//
// Suppose that a persistent session at the hub subscribes to "alarms.*". The filter takes this way:
//
//	hub    1. The leader of the session table, which knows all subscriptions, tells the server with the link.
//	       2. ownFilters adds the subjects of the hub's streams, and sends what has changed in a FiltersFrame.
//	site   3. farFilters receives the frame, and submits an operation SetLeafFilters to the site's session table.
//	       4. The queue for the hub stores the filter. From now on it keeps alarms, even through an outage.
//
// Each of the two systems has both halves. The subjects of streams come from the catalog, the cluster's list of
// streams.

// ownFilters tells the far end what this system wants.
type ownFilters struct {
	link    *link
	filters crossing.OutgoingFilters
	// hasCompleteList is set once the leader has listed all filters of the sessions. Nothing is sent before, because
	// the far end would replace its filters by a partial list, and miss messages.
	hasCompleteList bool
	// fromCatalog is the list of filters for streams (Account.catalogFilters) that was last added to filters.
	fromCatalog []mqtt.LinkFilter
	// receivedPositions says how far our table has got in the far end's queue, whose messages are numbered. It is no
	// filter, but it travels with the first list of filters, and is nil afterwards. By comparing it with our earlier
	// acks, the far end notices if we have lost data, as after the restore of a backup. It then sends its retained
	// messages again.
	receivedPositions *marks.List
}

// handleEvent handles the leader's event LinkFilters, which has either a part of the complete list of filters, or later
// changes to that list.
func (f *ownFilters) handleEvent(ev *gatewaywire.Event) {
	if ev.BeginsList {
		f.beginList(ev)
	}
	for _, filter := range ev.Filters {
		if want, ok := f.sendableWant(filter); ok {
			f.reportIfWidened(f.filters.SetForSessions(filter.Pattern, want))
		}
	}
	if ev.EndsList {
		f.hasCompleteList = true
	}
	f.sendChanges()
	// sendChanges only buffers its frame. The frame must leave now, so that a filter precedes whatever its subscriber
	// publishes after the SUBACK.
	f.link.sendFrames()
}

// beginList forgets all filters, because the leader is about to list them anew.
func (f *ownFilters) beginList(ev *gatewaywire.Event) {
	f.filters.Reset()
	f.hasCompleteList, f.fromCatalog = false, nil
	f.receivedPositions = ev.ReceivedPositions
	// This event is also how the link learns the id of its queue, which the table stores as an MQTT session. Logs and
	// monitoring name the queue by that id.
	f.link.conn.SetSession(string(ev.QueueID))
}

// sendableWant returns the Want of a filter as the far end may be sent it. It reports false if the link's permissions
// admit no message that matches the filter.
func (f *ownFilters) sendableWant(filter mqtt.LinkFilter) (_ mqtt.Want, ok bool) {
	l := f.link
	if permitted := l.conn.Receives(filter.Pattern); !permitted {
		return 0, false
	}
	if !l.farGreeting.KnowsSlowStreams {
		return filter.Want &^ mqtt.WantedBySlowStream, true // an older far end would take this bit for malformed
	}
	return filter.Want, true
}

// reportIfWidened tells operators that there are so many filters that they had to be merged into wider ones.
func (f *ownFilters) reportIfWidened(widened bool) {
	if l := f.link; widened {
		l.server.Step.Reached(limits.MQTTLinkFilters, l.account.name, l.conn.Session())
	}
}

// invalidateCatalogFilters makes the next sendChanges compute the filters for streams anew.
func (f *ownFilters) invalidateCatalogFilters() { f.fromCatalog = nil }

// refreshCatalogFilters replaces the filters for streams, if the account's list of them has changed.
func (f *ownFilters) refreshCatalogFilters() {
	current := f.link.account.catalogFilters
	if isSameSlice(current, f.fromCatalog) {
		return
	}
	f.fromCatalog = current
	f.filters.ClearCatalog()
	for _, filter := range current {
		if want, ok := f.sendableWant(filter); ok {
			f.reportIfWidened(f.filters.AddForCatalog(filter.Pattern, want))
		}
	}
}

// sendChanges brings the filters of the catalog up to date, and sends all filters that have changed.
func (f *ownFilters) sendChanges() {
	if !f.hasCompleteList {
		return
	}

	l := f.link
	f.refreshCatalogFilters()
	if frame, due := f.filters.TakeFrame(); due {
		frame.ReceivedPositions = f.receivedPositions
		f.receivedPositions = nil
		if l.farGreeting.KnowsSlowStreams {
			frame.SlowStreams = l.account.slowStreamsText
		}
		l.send(&frame)
	}
}

// isSameSlice reports whether two slices are the same memory, or both empty. Account.catalogFilters is replaced
// whenever it changes, so this detects a change without comparing a thousand filters for each link.
func isSameSlice(a, b []mqtt.LinkFilter) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// farFilters passes the filters of the far end on to this system's queue.
type farFilters struct {
	// handle submits operations to the session table, and received has all filters that the far end has sent.
	handle   *queueHandle
	received crossing.IncomingFilters
	// missedChange is set if a change could not be submitted. Only the complete list can then bring the queue up to
	// date.
	missedChange bool
}

// handleFrame handles the far end's FiltersFrame.
func (f *farFilters) handleFrame(frame *crossing.Frame) error {
	if err := f.received.Apply(frame); err != nil {
		return err
	}
	switch {
	case !f.maySubmit():
		f.missedChange = true
	case f.missedChange:
		f.submitAll()
	default:
		f.submit(f.received.ChangeArgs(frame))
	}
	return nil
}

// retry submits the complete list if the queue has missed a change. The link calls it whenever the table has confirmed
// an operation.
func (f *farFilters) retry() {
	if f.missedChange {
		f.submitAll()
	}
}

// submitAll gives the queue the complete list. If that is not possible now, it leaves the list to retry.
func (f *farFilters) submitAll() {
	if !f.maySubmit() {
		f.missedChange = true
		return
	}
	f.missedChange = false
	f.submit(f.received.CompleteArgs())
}

// maySubmit reports whether the handle has asked for the queue, and has room for another change. A far end may change
// its filters faster than the log commits them, so skipping changes keeps the pending operations bounded.
func (f *farFilters) maySubmit() bool {
	return f.handle.isHeldOrRequested() && !f.handle.hasFilterBacklog()
}

// submit gives filters to the queue. args is nil if the far end has sent no filters yet, or only outdated ones. The
// queue then keeps the filters that it has.
func (f *farFilters) submit(args *mqtt.LeafArgs) {
	if args != nil {
		f.handle.submit(&mqtt.Op{Kind: mqtt.SetLeafFilters, Leaf: args})
	}
}
