package search

import (
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/spec/splitmix"
)

// Left alone, Porcupine tries every subset of the reads that are in progress. But if an operation changes nothing, may come next, and fits
// the present state, then any legal order stays legal when that operation is moved to the front. So the search places it at once, and
// refuses every other step. To know which operations may come next, each state carries a frontier.

// anyOperation is the value of frontier.forced when Porcupine has the choice.
const anyOperation = -2

// frontier is a state of the model, with the operations that are not placed yet. Operations are positions in Problem.Records.
type frontier struct {
	state *models.State
	// open and optional may come next; the optional ones may also never come. Both are sorted, and shared between frontiers.
	open, optional []int
	// The operations from next on have to wait for an open one, and those from end on belong to later pieces.
	next, end int
	// due is the position in Search.byReturn of the first operation that is not placed.
	due    int
	forced int

	// The operation placed has led here from parent. depth counts the placed operations that are not optional.
	parent        *frontier
	placed, depth int
}

// place returns the frontier after an operation has led to a state.
func (s *Search) place(f *frontier, i int, state *models.State) *frontier {
	next := *f
	next.state, next.parent, next.placed = state, f, i
	if s.Records[i].Optional() {
		next.optional = s.without(f.optional, i)
	} else {
		next.open = s.without(f.open, i)
		next.depth++
	}
	for next.due < len(s.byReturn) && !next.awaits(s.byReturn[next.due]) {
		next.due++
	}

	misfits := 0
	if i == f.forced && !s.reachesReadBack(f, &next) {
		misfits, _ = slices.BinarySearch(f.open, i)
	}
	s.settle(&next, misfits)

	if best := s.furthest; next.due > best.due || next.due == best.due && next.depth > best.depth {
		s.furthest = &next
	}
	return &next
}

// reachesReadBack reports whether a step has moved the clock to the end of the read-back. Many of its gets may fit only now, because they
// miss messages that were not due before.
func (s *Search) reachesReadBack(f, next *frontier) bool {
	return next.due < len(s.byReturn) && s.Records[s.byReturn[next.due]].ID == 0 && s.deadline(next) > s.deadline(f)
}

// settle admits the operations that need not wait any more, and finds the forced step. The first misfits open operations have not fitted
// this state before, and are not tried again.
func (s *Search) settle(f *frontier, misfits int) {
	if f.due == len(s.byReturn) {
		return
	}

	deadline := s.deadline(f)
	var open, optional []int
	for ; f.next < f.end && s.Records[f.next].Call <= deadline; f.next++ {
		if s.Records[f.next].Optional() {
			optional = append(optional, f.next)
		} else {
			open = append(open, f.next)
		}
	}
	f.open, f.optional = s.concat(f.open, open), s.concat(f.optional, optional)

	for _, i := range f.open[misfits:] {
		if r := s.Records[i]; s.onlyObserves(r) && s.Steps > 0 && !tooEarly(f, r) && !s.showsDeparture(f, r) {
			if state, _ := s.try(f, r); state == f.state {
				f.forced = i
				return
			}
		}
	}

	f.forced = anyOperation
	if f.end < len(s.Records) && s.Records[f.end].Call <= deadline && !s.onlyLaterWrites(f, deadline) {
		f.forced = marker
	}
}

// deadline returns the latest time at which the next operation can take effect, because every operation that follows it must do so before
// its own return. This is the model's clock. The return of the next operation itself may be much later, or never come.
func (s *Search) deadline(f *frontier) int64 { return s.Records[s.byReturn[f.due]].Return }

// tooEarly reports whether an operation delivers a message that is yet to be stored.
func tooEarly(f *frontier, r *history.Record) bool { return r.Delivers() && r.Seq > f.state.Last() }

// showsDeparture reports whether all that an operation would do is to remove a message that has left by an ack or a TTL. A state that
// keeps such a message explains every answer that the state without it explains, and the operation also fits all later states. So it is
// placed only when it is due, or the search would try every subset of the acks in progress.
func (s *Search) showsDeparture(f *frontier, r *history.Record) bool {
	missesMessage := r.Kind == history.Ack || r.Kind == history.GetSeq && r.Seq == 0 && r.ID != 0
	return missesMessage && s.Limits.StaysExpired && !s.Limits.SubjectsInOrder && f.state.Holds(r.At)
}

// followsWriter reports whether the operation at a position is a delivery that comes right after its publish, or after another such
// delivery. It then belongs to the piece of that publish.
func (s *Search) followsWriter(i int) bool { return i < len(s.Records) && s.attached[i] }

// onlyLaterWrites reports whether all that later pieces have called by a deadline are publishes whose turn has not come. The marker waits
// then, or thousands of pipelined publishes would all end up in one piece.
func (s *Search) onlyLaterWrites(f *frontier, deadline int64) bool {
	writer, known := s.writers[f.state.Last()+1]
	noOthers := s.others[f.end] > deadline || s.others[f.end] == history.Never
	return known && writer < f.end && noOthers
}

func (s *Search) indexWriters() {
	s.others, s.writers = make([]int64, len(s.Records)), map[uint64]int{}
	s.attached = make([]bool, len(s.Records))
	for i := 1; i < len(s.Records); i++ {
		r, previous := s.Records[i], s.Records[i-1]
		s.attached[i] = r.Delivers() && r.Seq == previous.Seq && (previous.Stored() || s.attached[i-1])
	}

	other := history.Never
	for i, r := range slices.Backward(s.Records) {
		if r.Stored() {
			s.writers[r.Seq] = i
		} else if !s.followsWriter(i) {
			other = r.Call
		}
		s.others[i] = other
	}
}

// onlyObserves reports whether the answer of an operation says that it has changed nothing.
func (s *Search) onlyObserves(r *history.Record) bool {
	ofConsumer := r.Delivers() || r.Kind == history.Ack
	purgesNothing := r.Kind == history.Purge && r.Messages == 0 && !s.forgetsInputs(r)
	return r.Reads() || ofConsumer || r.Outcome == history.Rejected || r.Duplicate || purgesNothing
}

func (s *Search) forgetsInputs(r *history.Record) bool { return s.hasInputs && r.PurgesAll() }

// awaits reports whether an operation that is not optional has yet to be placed.
func (f *frontier) awaits(i int) bool {
	_, open := slices.BinarySearch(f.open, i)
	return open || i >= f.next
}

func (f *frontier) equal(other *frontier) bool {
	return f.next == other.next && slices.Equal(f.open, other.open) && slices.Equal(f.optional, other.optional) && f.state.Equal(other.state)
}

func (f *frontier) hash() uint64 {
	hash := f.state.Hash()
	for _, i := range slices.Concat(f.open, f.optional) {
		hash = splitmix.Mix(hash + uint64(i))
	}
	return hash
}

func (s *Search) without(set []int, i int) []int {
	at, _ := slices.BinarySearch(set, i)
	return s.concat(set[:at], set[at+1:])
}

// concat changes neither argument, and pays for a copy if it needs one.
func (s *Search) concat(a, b []int) []int {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	s.Bytes -= 8 * (len(a) + len(b))
	return slices.Concat(a, b)
}
