package leafqueue

import (
	"weir/model/marks"
	"weir/model/mqtt"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gatewaywire"
)

// While a link is down, a queue keeps only the messages that the far end has asked for. So each end sends its filters to the other, which
// stores them in its queue:
//
//	the leader of the sessions --event Wanted--> ownFilters --frame Wanted--> farFilters --operation SelectLeaf--> the far end's queue
//
// ownFilters adds the filters for the streams in the catalog, which the leader of the sessions does not track.

// ownFilters tells the far end what this system wants.
type ownFilters struct {
	end     *end
	filters crossing.Filters
	// complete is set once the leader has listed all filters of the sessions. Nothing is sent before, because the far end would replace its
	// filters by a partial list, and miss messages.
	complete bool
	// fromCatalog is the slice Account.catalogFilters as it was when it was last added to filters.
	fromCatalog []mqtt.Interest
	// received is the crossing.Frame.Received for the next frame, or nil.
	received *marks.List
}

// handleEvent handles the leader's event Wanted.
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
		interest.Want &^= mqtt.WantedLater // the far end would take the frame for malformed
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

// isSameSlice reports whether two slices are the same memory, or both empty.
func isSameSlice(a, b []mqtt.Interest) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// farFilters passes the filters of the far end on to this system's queue.
type farFilters struct {
	hold      *hold
	selection crossing.Selection
	// queueIsBehind is set if a change could not be submitted. The queue then needs the complete list.
	queueIsBehind bool
}

// handleFrame handles the far end's frame Wanted.
func (f *farFilters) handleFrame(frame *crossing.Frame) error {
	if err := f.selection.Apply(frame); err != nil {
		return err
	}
	if f.queueIsBehind {
		f.submit(nil)
	} else {
		f.submit(frame)
	}
	return nil
}

// retry submits the complete list if the queue has missed a change.
func (f *farFilters) retry() {
	if f.queueIsBehind {
		f.submit(nil)
	}
}

// submit gives the queue one change, or the complete list if change is nil.
func (f *farFilters) submit(change *crossing.Frame) {
	// A far end may change its filters faster than the log commits them. Skipping changes keeps the pending operations bounded.
	f.queueIsBehind = f.hold.state == released || f.hold.hasFilterBacklog()
	if f.queueIsBehind {
		return
	}
	if args := f.selection.Args(change); args != nil {
		f.hold.submit(&mqtt.Op{Kind: mqtt.SelectLeaf, Leaf: args}, 0, true)
	}
}
