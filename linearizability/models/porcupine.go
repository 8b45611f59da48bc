package models

import (
	"html"

	"github.com/anishathalye/porcupine"

	"weir/linearizability/history"
)

// Stream wraps State for programs that call Porcupine themselves. records are the whole history, resolved. This model suits short histories
// only: check.Decide prunes the search much further.
//
// An unanswered operation that would change nothing is only placed after all answered ones: any earlier position leads to the same states,
// and trying them all makes the search explode. For the same reason an unanswered publish only takes a sequence that has no known
// writer.
func Stream(records []history.Record, limits Limits, budget *Budget) porcupine.Model {
	type progress struct {
		*State
		answered int // the number of answered operations that led to the state
	}

	answered, free := countAnswered(records), unclaimed(records)
	return porcupine.Model{
		Init: func() any { return progress{State: NewState(limits)} },
		Step: func(state, input, _ any) (bool, any) {
			if !budget.spend() {
				return false, state
			}
			p, r := state.(progress), input.(*history.Record)
			if r.Kind == history.GetSeq && r.Subject != "" {
				// The request has no subject, so a caller may have recorded any.
				r = new(*r)
				r.Subject = ""
			}
			next := p.Step(r)
			if r.Outcome != history.Unknown || r.Seq != 0 {
				return next != nil, progress{next, p.answered + 1}
			}
			if next == nil || next == p.State || r.Kind == history.Publish && !free[next.last] {
				return p.answered == answered, p
			}
			return true, progress{next, p.answered}
		},
		Equal:             func(a, b any) bool { return a.(progress).Equal(b.(progress).State) },
		Hash:              func(state any) uint64 { return state.(progress).Hash() },
		DescribeOperation: describe,
		DescribeState:     func(state any) string { return html.EscapeString(state.(progress).String()) },
	}
}

func describe(input, _ any) string { return Describe(input.(*history.Record)) }

// countAnswered counts the records whose place in the order is bounded, or whose effect is known.
func countAnswered(records []history.Record) int {
	count := 0
	for i := range records {
		if records[i].Outcome != history.Unknown || records[i].Seq != 0 {
			count++
		}
	}
	return count
}

// unclaimed returns the sequences that may have been given out, and have no known writer. A delete, a count or an eviction can
// show a sequence that no answer names.
func unclaimed(records []history.Record) map[uint64]bool {
	known, top := make(map[uint64]bool), uint64(0)
	for i := range records {
		top = max(top, records[i].Seq)
		if records[i].Stored() {
			known[records[i].Seq] = true
		}
	}
	free := make(map[uint64]bool)
	for seq := uint64(1); seq <= top+uint64(len(records)); seq++ {
		if !known[seq] {
			free[seq] = true
		}
	}
	return free
}
