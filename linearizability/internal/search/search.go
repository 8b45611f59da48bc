// Package search lets Porcupine search the history of a stream for an order that models.State allows.
//
// Two things make that feasible for long histories. Pruning (frontier.go, optional.go, guide.go) refuses steps that need not be tried. It
// allows no step that the model forbids, so a mistake in it could raise a false alarm, but could not let a wrong history pass.
//
// And Porcupine gets the history in pieces, because with each state it keeps one bit for every operation that it was given. A piece ends with
// a marker at the time of the next call, which Porcupine can place only after all operations that have returned by then. The marker's step
// is legal if the next piece can be ordered from the state at hand, together with the operations that are still in progress. If it cannot,
// Porcupine backtracks as after any other step, so the pieces do not change the verdict. Nor do the segments (segments.go), by which the
// memory of a search does not grow with the length of the order.
package search

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/anishathalye/porcupine"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// Problem is a history to be searched.
type Problem struct {
	// Records are resolved (history.Resolve), and of the kinds that the model knows. Run sorts them.
	Records []*history.Record
	Limits  models.Limits
	// LastSeq is the highest sequence that a publish can have got.
	LastSeq uint64
	// RemovedAfter is as in check.Rules.
	RemovedAfter map[uint64]uint64
	// Steps and Bytes are the budget. Both are counted and not measured, so the result is the same on every machine. Bytes is for what the
	// search keeps in order to backtrack, and not for the history and one state of the stream.
	Steps, Bytes int
	// PieceLength and SegmentLength are the least numbers of new operations in each piece and in each segment; 0 is a good default.
	PieceLength, SegmentLength int
}

// Costs for the budget. One step is an operation that Porcupine proposes and the pruning refuses.
const (
	stepsPerVisit = 2
	stepsPerTry   = 8
	stepsPerEdit  = 50
	stepsPerState = 50

	bytesPerEntry     = 350
	bytesPerState     = 350
	bytesPerTreeLevel = 100
)

// marker is the input of the operation that ends a piece. Other inputs are positions in Problem.Records.
const marker = -1

// Search is a search that has ended.
type Search struct {
	// Found says that Porcupine has found an order. Otherwise there is none, unless Exhausted names the part of the budget that ran out.
	Found     bool
	Exhausted string

	Problem
	// byReturn has the positions of the operations that must be placed.
	byReturn []int
	// others has, for each position, the first call from there on that is not of a stored publish. writers has those publishes by sequence.
	others   []int64
	writers  map[uint64]int
	attached []bool // see followsWriter
	clues    *clues
	// hasInputs says that some publish has an Input, so that a purge can matter although it removes nothing.
	hasInputs bool
	// failed holds starts and exits of segments from which the rest of the history has no order.
	failed  frontierSet
	segment segment
	// segmented says that the search has gone beyond its first segment.
	segmented bool
	furthest  *frontier
	// horizon is how many later operations may be placed before an optional one takes effect. states counts the frontiers that were made.
	horizon, states int
	guide           guide
}

// Run searches a history.
func Run(p Problem) *Search {
	p.PieceLength, p.SegmentLength = cmp.Or(p.PieceLength, 64), cmp.Or(p.SegmentLength, 4096)
	slices.SortStableFunc(p.Records, func(a, b *history.Record) int { return cmp.Compare(a.Call, b.Call) })

	s := &Search{Problem: p}
	for i, r := range p.Records {
		s.hasInputs = s.hasInputs || r.Input != ""
		if !r.Optional() {
			s.byReturn = append(s.byReturn, i)
		}
	}
	slices.SortStableFunc(s.byReturn, func(a, b int) int { return cmp.Compare(p.Records[a].Return, p.Records[b].Return) })
	s.indexWriters()
	s.clues = s.gatherClues()

	for _, g := range s.guides() {
		if guided := s.attempt(math.MaxInt, g); guided.Found {
			return guided
		}
	}

	full := s.attempt(math.MaxInt, unguided)
	if tooLong := full.states < 2*full.furthest.depth; full.Exhausted == "" || tooLong || s.clues == nil {
		return full
	}

	// The search got lost among the unanswered writes. Most of them take effect soon or never, which leaves far fewer orders to try. An
	// order that is found under this assumption is as good as any, but a failure proves nothing.
	if !full.segmented {
		// Otherwise the search has got its memory back again and again, and would have left no steps.
		s.Steps = full.Steps
	}
	for _, horizon := range []int{8, 64, 512} {
		narrow := s.attempt(horizon, unguided)
		if narrow.Found {
			return narrow
		}
		s.Steps = narrow.Steps
	}
	return full
}

// attempt searches from the start, in a copy of s.
func (s *Search) attempt(horizon int, g guide) *Search {
	a := *s
	a.horizon, a.guide = horizon, g
	a.failed, a.furthest = frontierSet{}, &frontier{state: models.NewState(s.Limits)}
	a.Found = a.searchSegments(a.furthest)
	a.failed, a.segment = nil, segment{}
	return &a
}

// BoundsReached returns the bounds that have made the model lenient during the search.
func (s *Search) BoundsReached() models.Bounds { return s.furthest.state.BoundsReached() }

// Stuck returns the operation that no order got past, and the state of the stream in the order that got furthest. No order was found.
func (s *Search) Stuck() (*history.Record, *models.State) {
	i := s.byReturn[s.furthest.due]
	r := s.Records[i]

	// A delivery is best compared with the last state that has its message, because the order may have gone far beyond that.
	for f := s.furthest; r.Kind == history.Deliver && f != nil && f.next > i; f = f.parent {
		if f.state.Holds(r.Seq) {
			return r, f.state
		}
	}

	// An info is best compared with the state that has its last sequence, if there was one while the info was in progress.
	for f := s.furthest; r.Kind == history.Info && f != nil && f.next > i; f = f.parent {
		if f.state.Last() == r.Seq {
			return r, f.state
		}
	}
	return r, s.furthest.state
}

// searchPiece reports whether an order of the whole history can be completed within the segment, from a frontier at the end of a piece.
func (s *Search) searchPiece(start frontier) bool {
	// Unanswered publishes pile up in a long history, and Porcupine would propose each of them at every step.
	others := slices.DeleteFunc(slices.Clone(start.optional), func(i int) bool { return s.Records[i].Kind == history.Publish })
	positions := s.fillPiece(&start, others)
	if len(others) < len(start.optional) && s.reachesFreeSequence(start.state.Last(), positions) {
		positions = s.fillPiece(&start, start.optional)
	}
	s.Steps -= len(start.optional)

	ops := make([]porcupine.Operation, 0, len(positions)+1)
	for _, i := range positions {
		ops = append(ops, porcupine.Operation{Input: i, Call: s.Records[i].Call, Return: s.Records[i].Return})
	}
	if start.end < len(s.Records) {
		at := s.Records[start.end].Call
		ops = append(ops, porcupine.Operation{Input: marker, Call: at, Return: at})
	}
	s.Steps -= stepsPerState * len(ops)
	s.Bytes -= bytesPerEntry * len(ops)

	s.settle(&start, 0)
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return &start },
		Step: func(state, input, _ any) (bool, any) {
			next := s.step(state.(*frontier), input.(int))
			if next != nil {
				s.Bytes -= bytesPerState + len(ops)/8
			}
			return next != nil, next
		},
		Equal: func(a, b any) bool { return a.(*frontier).state.Equal(b.(*frontier).state) },
		Hash:  func(state any) uint64 { return state.(*frontier).state.Hash() },
	}, ops)
}

// fillPiece sets the end of a piece that carries some optional operations over, and returns the positions of all its operations.
func (s *Search) fillPiece(start *frontier, optional []int) []int {
	// Carrying operations over must not cost more than the new ones do.
	positions := slices.Concat(optional, start.open)
	start.end = min(start.next+max(s.PieceLength, 2*len(positions)), len(s.Records))
	for s.followsWriter(start.end) {
		start.end++
	}
	for i := start.next; i < start.end; i++ {
		positions = append(positions, i)
	}
	return positions
}

// step returns the frontier after the operation at a position, or nil if that operation is not to come next.
func (s *Search) step(f *frontier, i int) *frontier {
	switch {
	case f.due == len(s.byReturn):
		// The order is complete. What Porcupine still holds was placed in a later piece, or had no answer and never took effect.
		return f
	case !s.spend():
		return nil
	case f.forced != anyOperation && f.forced != i:
		return nil
	case i == marker && f.forced != marker:
		return nil
	case i == marker:
		return s.nextPiece(f)
	}

	r := s.Records[i]
	if r.Stored() && r.Seq != f.state.Last()+1 || r.Optional() && !s.worthTrying(f, i) {
		return nil
	}
	// A delivery changes nothing, so it would be the forced step if it fitted.
	if r.Delivers() && f.forced != i || i != s.byReturn[f.due] && s.showsDeparture(f, r) {
		return nil
	}
	state, edits := s.try(f, r)
	if state == nil || s.removesTooEarly(f, r, state) {
		return nil
	}
	if r.Optional() && (!s.worthKeeping(f, state) || s.removesOnlyDue(f, r, state)) {
		return nil
	}

	// Neighbours in a tree share their paths, so a step that removes many messages keeps few new nodes.
	s.Bytes -= bytesPerTreeLevel * (bits.Len(uint(edits))*bits.Len64(state.Last()) + edits)
	s.Steps -= stepsPerState
	s.states++
	return s.place(f, i, state)
}

func (s *Search) nextPiece(f *frontier) *frontier {
	switch {
	case s.segment.tried.has(f) || s.failed.has(f):
		return nil
	case f.end >= s.segment.end:
		s.reachExit(f)
	case s.searchPiece(*f):
		return s.furthest
	}
	s.segment.tried.add(f)
	return nil
}

// try takes a step of the model, and pays for it. It also returns how many messages the step has added or removed.
func (s *Search) try(f *frontier, r *history.Record) (next *models.State, edits int) {
	before := f.state.Work()
	next = f.state.StepAt(r, s.deadline(f))
	after := f.state.Work()

	edits = after.Edits - before.Edits
	s.Steps -= stepsPerTry + stepsPerVisit*(after.Visits-before.Visits) + stepsPerEdit*edits
	return next, edits
}

// spend pays for one step, and reports whether the budget allows it. Once it does not, Porcupine can place nothing and soon returns.
func (s *Search) spend() bool {
	switch {
	case s.Bytes < 0:
		s.Exhausted = "memory"
	case s.Steps <= 0:
		s.Exhausted = "steps"
	default:
		s.Steps--
	}
	return s.Exhausted == ""
}
