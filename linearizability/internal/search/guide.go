package search

import (
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// Even a write with an answer can fit at several places, and leave different messages behind at each. Take a subject that keeps two
// messages, and a client that pipelines the publishes 1, 2 and 3 and a purge. The answer "2 purged" fits after publish 2, which leaves
// message 3, and after publish 3, which leaves none. If only a count at the end of the history shows the difference, n such purges make
// 2^n orders to try.
//
// A simulation knows when its servers have removed each message (Problem.RemovedAfter), so the search first tries only the orders that
// remove no message earlier. A guide refuses steps and allows none, so an order that is found with it is as good as any. But the caller's
// knowledge may be wrong, so a failure proves nothing.

//go:generate go tool stringer -type=guide -output=enum_string.go

// guide says which operations an attempt holds to Problem.RemovedAfter.
type guide uint8

const (
	unguided guide = iota
	// guideOptional is for a history in which the model has to remove some message that the servers have removed later, or never stored.
	guideOptional
	guideWrites
)

// guides returns the guides that are worth an attempt, the strictest first.
func (s *Search) guides() []guide {
	switch {
	case s.RemovedAfter == nil:
		return nil
	case s.clues == nil:
		return []guide{guideWrites}
	default:
		return []guide{guideWrites, guideOptional}
	}
}

// covers reports whether the guide applies to an operation.
func (g guide) covers(r *history.Record) bool {
	if r.Optional() {
		return g != unguided
	}
	// The model applies the limits to each member of a batch, and a server to the whole batch.
	removes := r.Kind == history.Purge || r.Kind == history.DeleteMsg || r.Kind == history.Publish && r.Batch == nil
	return g == guideWrites && removes
}

// removesTooEarly reports whether the guide rules out the step from f to a state.
func (s *Search) removesTooEarly(f *frontier, r *history.Record, state *models.State) bool {
	stayedLonger := func(seq uint64) bool {
		removedAfter, everRemoved := s.RemovedAfter[seq]
		return !everRemoved || removedAfter > state.Last()
	}
	return state != f.state && s.guide.covers(r) && slices.ContainsFunc(state.Removed(), stayedLonger)
}
