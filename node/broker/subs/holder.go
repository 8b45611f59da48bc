package subs

import "slices"

// Holder is a client or server whose subscriptions end together. They stop matching immediately but are removed in batches, since there may
// be too many for one step.
type Holder struct{ ended bool }

// RemovedMax bounds how many subscriptions End and Sweep remove.
const RemovedMax = 1024

// End stops delivery to subs, the holder's subscriptions in this table, and takes ownership of the slice. It removes up to RemovedMax of
// them; if it returns true, the caller must Sweep the rest.
func (t *Table) End(h *Holder, subs []*Sub) (sweep bool) {
	if len(subs) <= RemovedMax {
		for _, s := range slices.Backward(subs) {
			t.discard(s)
		}
		return false
	}
	h.ended = true
	t.ending = append(t.ending, subs)
	t.cache.expire() // results that hold some of them
	t.changes.wild++
	return true
}

// Sweep removes up to RemovedMax subscriptions that have ended, the newest of each holder first, and reports whether there are more.
// Peers and watches are notified as each is removed.
func (t *Table) Sweep() (more bool) {
	for left := RemovedMax; len(t.ending) > 0 && left > 0; left-- {
		subs := t.ending[0]
		last := len(subs) - 1
		t.discard(subs[last])
		if t.ending[0] = subs[:last]; last == 0 {
			t.ending[0] = nil
			t.ending = t.ending[1:]
		}
	}
	return len(t.ending) > 0
}

// discard detaches a subscription from its receiver, since monitoring may retain it.
func (t *Table) discard(s *Sub) {
	t.remove(s)
	s.Receiver, s.Holder = nil, nil
}
