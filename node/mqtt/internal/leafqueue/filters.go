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
// session, or just some subscriber.
//
// Suppose that a persistent session at the hub subscribes to "alarms.*". The filter takes this way:
//
//	hub    1. The leader of the session table, which knows all subscriptions, tells the server with the link.
//	       2. ownFilters adds the subjects of the hub's streams, and sends what has changed in a frame Wanted.
//	site   3. farFilters receives the frame, and submits an operation SelectLeaf to the site's session table.
//	       4. The queue for the hub stores the filter. From now on it keeps alarms, even through an outage.
//
// Each end of a link has both halves.

// ownFilters tells the far end what this system wants.
type ownFilters struct {
	end     *end
	filters crossing.Filters
	// complete is set once the leader has listed all filters of the sessions. Nothing is sent before, because the far
	// end would replace its filters by a partial list, and miss messages.
	complete bool
	// fromCatalog is the list of filters for streams (Account.catalogFilters) that was last added to filters. Setting
	// it to nil has the list added again.
	fromCatalog []mqtt.Interest
	// received has the highest positions that our table has taken from the far end's queue. It travels with the first
	// list of filters, so that the far end notices if we have lost data, and is nil afterwards.
	received *marks.List
}

// handleEvent handles the leader's event Wanted, which has either a part of the complete list of filters, or later
// changes to that list.
func (f *ownFilters) handleEvent(ev *gatewaywire.Event) {
	if ev.BeginsList {
		f.filters.Reset()
		f.complete, f.fromCatalog, f.received = false, nil, ev.Received
		f.end.link.SetSession(string(ev.QueueID))
	}
	for _, interest := range ev.Interests {
		f.set(crossing.Sessions, interest)
	}
	f.complete = f.complete || ev.EndsList
	f.sendChanges()
	f.end.sendFrames() // at once, so that a filter precedes whatever its subscriber publishes after the SUBACK
}

// set records one filter, unless the link's permissions admit no message that matches it.
func (f *ownFilters) set(asker crossing.Asker, interest mqtt.Interest) {
	e := f.end
	if !e.link.Receives(interest.Pattern) {
		return
	}
	if !e.farHello.KeepsOverflow {
		interest.Want &^= mqtt.WantedLater // an older far end does not know this bit, and would take the frame for malformed
	}
	if widened := f.filters.Set(asker, interest.Pattern, interest.Want); widened {
		e.ends.Step.Reached(limits.MQTTLinkFilters, e.account.name, e.link.Session())
	}
}

// sendChanges brings the filters of the catalog up to date, and sends all filters that have changed.
func (f *ownFilters) sendChanges() {
	if !f.complete {
		return
	}

	e := f.end
	if current := e.account.catalogFilters; !isSameSlice(current, f.fromCatalog) {
		f.fromCatalog = current
		f.filters.ClearCatalog()
		for _, interest := range current {
			f.set(crossing.Catalog, interest)
		}
	}
	if frame, due := f.filters.TakeFrame(); due {
		frame.Received, f.received = f.received, nil
		if e.farHello.KeepsOverflow {
			frame.SlowStreams = e.account.slowStreams
		}
		e.send(&frame)
	}
}

// isSameSlice reports whether two slices are the same memory, or both empty. Account.catalogFilters is replaced
// whenever it changes, so this detects a change without comparing a thousand filters for each link.
func isSameSlice(a, b []mqtt.Interest) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// farFilters passes the filters of the far end on to this system's queue.
type farFilters struct {
	// hold is the way to the queue, and selection has all filters that the far end has sent.
	hold      *hold
	selection crossing.Selection
	// missedChange is set if a change could not be submitted. Only the complete list can then bring the queue up to
	// date.
	missedChange bool
}

// handleFrame handles the far end's frame Wanted.
func (f *farFilters) handleFrame(frame *crossing.Frame) error {
	if err := f.selection.Apply(frame); err != nil {
		return err
	}
	if f.missedChange || !f.maySubmit() {
		f.submitAll()
	} else {
		f.submit(f.selection.ChangeArgs(frame))
	}
	return nil
}

// retry submits the complete list if the queue has missed a change.
func (f *farFilters) retry() {
	if f.missedChange {
		f.submitAll()
	}
}

// submitAll gives the queue the complete list. If that is not possible now, it leaves the list to retry.
func (f *farFilters) submitAll() {
	f.missedChange = !f.maySubmit()
	if !f.missedChange {
		f.submit(f.selection.CompleteArgs())
	}
}

// maySubmit reports whether the hold has asked for the queue, and has room for another change. A far end may change its
// filters faster than the log commits them, so skipping changes keeps the pending operations bounded.
func (f *farFilters) maySubmit() bool { return f.hold.state != released && !f.hold.hasFilterBacklog() }

// submit gives filters to the queue. args is nil if the selection has no current filters, and the queue then keeps
// those that it has.
func (f *farFilters) submit(args *mqtt.LeafArgs) {
	if args != nil {
		f.hold.submit(&mqtt.Op{Kind: mqtt.SelectLeaf, Leaf: args})
	}
}
