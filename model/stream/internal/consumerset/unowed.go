package consumerset

import (
	"math"
	"slices"

	"weir/model/cost"
	"weir/model/seqset"
	"weir/model/subject"
)

// When a consumer of an interest stream is deleted, its messages are examined for those that nobody else owes. Thousands of consumers may
// share most of their messages, so this must neither list all views of each message, nor look at each message if one other consumer has
// yet to deliver them all.

const (
	// subtractFrom is the number of messages from which subtracting sets is cheaper than asking about each message. That holds only for
	// sets of up to copyFactor times as many, because they have to be copied.
	subtractFrom = 64
	copyFactor   = 8
	// subtractions is how many consumers are tried in that way.
	subtractions = 4
	// fewFilters is the number of filters up to which matching a subject with each is about as cheap as a lookup in the routes.
	fewFilters = 8
)

// AddUnowed adds to dst the messages of v from first to last for which Owed is false.
func (vs *Views) AddUnowed(dst *seqset.Set, v *View, first, last uint64) {
	seqs := v.From(first)
	count := seqs.CountRange(first, last)
	var open *seqset.Set
	if count >= subtractFrom && seqs.Len() <= copyFactor*count {
		open = new(seqs.Clone())
		seqs = open
	}

	var owner *View
	tries := subtractions
	for seq, ok := seqs.Next(first); ok && seq <= last; seq, ok = seqs.Next(seq + 1) {
		owner = vs.findOwner(seq, owner)
		switch {
		case owner == nil:
			dst.Add(seq)
		case open != nil && tries > 0:
			tries--
			owner.subtractUndelivered(open, copyFactor*count)
		}
	}
}

// findOwner returns a view with a consumer that owes a stored message, or nil. It first tries likely, which may be nil.
func (vs *Views) findOwner(seq uint64, likely *View) *View {
	text := vs.index.Subject(seq)
	owes := func(v *View) bool {
		vs.load += cost.View
		return !v.hides([]byte(text)) && v.owes(seq)
	}
	if at := slices.IndexFunc(vs.whole, owes); at >= 0 {
		return vs.whole[at]
	}

	selects := func(filter string) bool { return subject.Matches(text, filter) }
	if likely != nil && len(likely.filters) <= fewFilters && slices.ContainsFunc(likely.filters, selects) && owes(likely) {
		return likely
	}
	vs.scratch = append(vs.scratch[:0], text...)
	owner, _ := vs.routes.FirstMatch(vs.scratch, owes)
	return owner
}

// subtractUndelivered removes from a set the messages that the consumer which owes has just found has yet to deliver. It does nothing if
// the view has more than most messages.
func (v *View) subtractUndelivered(set *seqset.Set, most uint64) {
	from := max(v.members[v.asked].state.Cursor(), v.indexedFrom, 1)
	seqs := v.From(from)
	if seqs.Len() > most || from > v.index.Last() {
		return
	}
	undelivered := seqs.Clone()
	undelivered.RemoveRange(0, from-1)
	set.Subtract(&undelivered)
}

// Selecting returns the views that select any of the stored messages, each once.
func (vs *Views) Selecting(seqs *seqset.Set) []*View {
	views, seen := slices.Clone(vs.whole), map[*View]bool{}
	previous := ""
	for seq, ok := seqs.First(); ok; seq, ok = seqs.Next(seq + 1) {
		text := vs.index.Subject(seq)
		if text == previous {
			continue
		}
		previous = text
		for _, v := range vs.route(text) {
			if !seen[v] {
				seen[v] = true
				views = append(views, v)
			}
		}
	}
	return views
}

// slowest is the lowest cursor in a view, and the number of members that have it. It is valid while that number is above 0, and
// Views.modifications has not changed. So deleting one consumer after the other does not compare all cursors each time.
type slowest struct {
	cursor        uint64
	members       int
	modifications uint64
}

// lowestCursor returns the lowest cursor of the members, or any that is at most floor. Without members it returns math.MaxUint64.
func (v *View) lowestCursor(floor uint64) uint64 {
	if v.slowest.members > 0 && v.slowest.modifications == v.views.modifications {
		return v.slowest.cursor
	}
	found := slowest{cursor: math.MaxUint64, modifications: v.views.modifications}
	for _, m := range v.members {
		switch cursor := m.state.Cursor(); {
		case cursor <= floor:
			return cursor
		case cursor < found.cursor:
			found.cursor, found.members = cursor, 1
		case cursor == found.cursor:
			found.members++
		}
	}
	v.slowest = found
	return found.cursor
}
