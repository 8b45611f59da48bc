package consumerset

import (
	"cmp"
	"slices"

	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/seqset"
)

// The methods in this file are called after the index has changed.

// Stored notifies the views and consumers of a new message with the subject text.
func (s *Set) Stored(seq uint64, text string) {
	if len(s.Views.byKey) == 0 {
		return
	}
	routed := s.Views.route(text)
	for _, v := range routed {
		if v.kind == ownSet {
			v.own.Add(seq)
		}
	}
	before := len(s.entry.Out.Effects)
	for _, list := range [...][]*View{s.Views.whole, routed} {
		for _, v := range list {
			s.notifyStored(v, seq)
		}
	}
	s.Views.load += cost.Of(len(s.entry.Out.Effects)-before, cost.Wake)
	s.orderEffects(before)
}

// notifyStored notifies the consumers of a view of a new message.
func (s *Set) notifyStored(v *View, seq uint64) {
	s.Views.load += cost.View
	s.Locals.touch(v)
	if v.counting {
		v.uncounted++
		return
	}
	s.Views.load += cost.Of(len(v.members), cost.Notify)
	counting := s.batch.open
	for _, m := range v.members {
		counting = s.modify(m).Stored(s.entry, seq) && counting
		if m.lag == lagIdle {
			m.lag = lagPossible
		}
	}
	if counting {
		v.counting, s.batch.counting = true, append(s.batch.counting, v)
	}
}

// Removed notifies the views and consumers of the removal of a message with the subject text.
func (s *Set) Removed(seq uint64, text string, why consumer.Removal) {
	finished := s.Finished.remove(seq)
	if len(s.Views.byKey) == 0 {
		return
	}
	s.beforeRemoval()
	s.entry.Quiet = why == consumer.Limited && s.batch.reports >= batchReportsMax
	routed := s.Views.route(text)
	for _, v := range routed {
		if v.kind == ownSet {
			v.own.Remove(seq)
		}
		if finished && v.finished != nil {
			v.finished.Remove(seq)
		}
	}
	before := len(s.entry.Out.Effects)
	for _, list := range [...][]*View{s.Views.whole, routed} {
		for _, v := range list {
			s.Views.load += cost.View + cost.Of(len(v.members), cost.Notify)
			s.batch.visits += len(v.members)
			s.Locals.removed(v, seq, why)
			for _, m := range v.members {
				if m.held <= seq {
					counted := !s.batch.uncounted && !(finished && m.worker)
					s.modify(m).Removed(s.entry, seq, counted, why)
				}
			}
		}
	}
	// A consumer whose filters changed may have the message pending although they no longer select it.
	s.Views.load += cost.Of(len(s.refiltered), cost.Notify)
	for _, m := range s.refiltered {
		if m.held <= seq && m.view.kind != wholeStream && !s.Views.wasRouted(m.view) {
			s.modify(m).Removed(s.entry, seq, false, why)
		}
	}
	if s.entry.Quiet = false; s.batch.open && why == consumer.Limited {
		s.batch.reports += len(s.entry.Out.Effects) - before
	}
	s.Views.load += cost.Of(len(s.entry.Out.Effects)-before, cost.Wake)
	s.orderEffects(before)
}

// orderEffects sorts the effects from an offset on by consumer. The order of the views depends on when they were built, which differs
// on a replica that loaded a checkpoint.
func (s *Set) orderEffects(from int) {
	if added := s.entry.Out.Effects[from:]; len(added) > 1 {
		slices.SortStableFunc(added, func(a, b effect.Effect) int { return cmp.Compare(a.Consumer, b.Consumer) })
	}
}

// RemovedAll is like Removed for many messages. It visits each consumer once.
func (s *Set) RemovedAll(gone *seqset.Set, why consumer.Removal) {
	s.ForgetFinished(gone)
	s.beforeRemoval()
	for _, v := range s.Views.byKey { // order-free: each view changes on its own
		v.subtract(gone)
	}
	s.notifyRemoved(s.byID, gone, why)
}

// RemovedFrom is RemovedAll for messages of which Views.Selecting has returned the views before their removal. It leaves out the consumers
// that cannot have them.
func (s *Set) RemovedFrom(views []*View, gone *seqset.Set, why consumer.Removal) {
	if len(s.expected.prepared) > 0 { // each consumer with prepared work has to hear of each removal
		s.RemovedAll(gone, why)
		return
	}

	s.ForgetFinished(gone)
	s.beforeRemoval()
	// A consumer whose filters changed may have messages pending although they no longer select them.
	members := slices.Clone(s.refiltered)
	for _, v := range views {
		v.subtract(gone)
		members = append(members, v.members...)
	}
	slices.SortFunc(members, (*member).compare)
	s.notifyRemoved(slices.Compact(members), gone, why)
}

func (v *View) subtract(gone *seqset.Set) {
	if v.kind == ownSet {
		v.own.Subtract(gone)
	}
}

// notifyRemoved tells members, which are sorted by ID, and the local consumers of the removal of many messages.
func (s *Set) notifyRemoved(members []*member, gone *seqset.Set, why consumer.Removal) {
	s.batch.visits += len(members) * visitsPerWake
	s.Locals.notifyAll(func(c *consumer.State, b *consumer.Batch) { c.RemovedAll(b, gone, why) })
	s.entry.Expected = s.takeExpected(gone)
	before := s.entry.Visits
	last, _ := gone.Last()
	for _, m := range members {
		if m.held <= last {
			s.modify(m).RemovedAll(s.entry, gone, why)
		}
	}
	s.Views.load += cost.Of(len(members), cost.Wake) + cost.Of(s.entry.Visits-before, cost.Forget) // each also counts its messages anew
}

// Purged notifies the views and consumers that everything below the index's first sequence is gone.
func (s *Set) Purged() {
	s.forgetPurgedJobs()
	s.catchUp()
	first := max(s.index.First(), 1)
	for _, v := range s.Views.byKey { // order-free: each view changes on its own
		if s.index.Len() == 0 {
			v.own.Clear()
		} else if v.kind == ownSet {
			v.own.RemoveRange(0, first-1)
		}
	}
	s.Locals.notifyAll(func(c *consumer.State, b *consumer.Batch) { c.Purged(b, first) })
	s.entry.Expected = s.takeExpected(nil)
	for _, m := range s.byID {
		s.modify(m).Purged(s.entry, first)
	}
}

// Restarted moves all consumers to the start of an index that was restarted.
func (s *Set) Restarted() {
	eachListing(s.Locals.listing, func(g *Listing) { g.FallBack(FallbackRemoval) })
	s.Locals.notifyAll(func(c *consumer.State, b *consumer.Batch) { c.Restart(b, s.index.First()) })
	for _, m := range s.byID {
		s.modify(m).Restart(s.entry, s.index.First())
		s.noteBegin(m) // as after a reset, an earlier ack names other deliveries from now on
	}
}
