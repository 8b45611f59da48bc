// Package shrink makes failing plans smaller.
//
// It first leaves things out (delta debugging, Zeller and Hildebrandt 2002). Draws are keyed by content, so the rest of a plan mostly runs
// as before. What cannot be left out is often needed only to fill a log or to hit a moment, so it then tries smaller plans with other
// sizes and timings. The result fails in the same class as the original; it need not be the smallest such plan.
package shrink

import (
	"math/bits"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/question"
)

// shrinker is one search.
type shrinker struct {
	best   *plan.Plan
	class  string
	judge  func(*plan.Plan) string
	budget int
	runs   int
}

// Shrink returns a smaller plan that fails with the same class, and the number of runs that it used, at most budget. judge runs a plan and
// returns the class of its failure, or "" if it passes.
func Shrink(p *plan.Plan, class string, budget int, judge func(*plan.Plan) string) (*plan.Plan, int) {
	s := &shrinker{best: p.Clone(), class: class, judge: judge, budget: budget - budget/20}
	s.best.Profile += "-shrunk"
	if q := question.Of(p); q != nil {
		s.question(q)
		return s.best, s.runs
	}
	if p.TakenOver() {
		// A judge of progress could fail without a bug if the settings or the faults were others.
		s.cutAll(fine)
		return s.best, s.runs
	}

	s.isolate()
	s.buggify()
	s.cutAll(coarse)
	s.nodes()
	for _, tighten := range tighteners {
		candidate := s.best.Clone()
		tighten(candidate)
		s.try(candidate)
	}
	for r := keyed.Key(p.Seed).Rand("shrink"); s.runs < s.budget; {
		before := s.size()
		s.cutAll(fine)
		if s.perturb(r); s.size() == before {
			break
		}
	}
	s.budget = budget // The rest is for making the plan easier to read.
	s.consumers()
	s.clients()
	s.buggify()
	s.knobs()
	return s.best, s.runs
}

// Size counts the faults and the operations of a plan. A server that is lost for good is a fault. Each side workload counts as one
// operation, plus one for each of its steps.
func Size(p *plan.Plan) (faults, ops int) {
	for _, l := range lists(p) {
		ops += l.len()
	}
	return len(p.Faults) + bits.OnesCount64(p.Gone), ops - len(p.Faults)
}

func (s *shrinker) size() int {
	faults, ops := Size(s.best)
	return faults + ops
}

// try keeps a candidate if it is valid and fails in the same way.
func (s *shrinker) try(candidate *plan.Plan) bool {
	if s.runs >= s.budget || candidate.Validate() != nil || splitsBlackout(s.best, candidate) {
		return false
	}
	if candidate.TakenOver() && len(candidate.Faults) != len(s.best.Faults) {
		return false
	}
	s.runs++
	if s.judge(candidate) != s.class {
		return false
	}
	s.best = candidate
	return true
}

// splitsBlackout reports whether a candidate keeps only a part of a blackout. That is another scenario, which can fail for its own reasons:
// a leader that survives stops all followers that have lost entries.
func splitsBlackout(p, candidate *plan.Plan) bool {
	left := blackedOut(candidate)
	return left != 0 && left != blackedOut(p)
}

// blackedOut returns the servers that a blackout hits, as a bit set.
func blackedOut(p *plan.Plan) (servers uint64) {
	for i := range p.Faults {
		if p.Faults[i].On == plan.Beyond {
			servers |= p.Faults[i].Nodes
		}
	}
	return servers
}

// isolate tries the main workload without the side workloads, and then the opposite. Most failures need only one workload, and all later
// runs are cheaper without the others.
func (s *shrinker) isolate() {
	candidate := s.best.Clone()
	for _, side := range sideFields(candidate) {
		side.SetZero()
	}
	if !s.try(candidate) {
		candidate = s.best.Clone()
		candidate.Ops = nil
		s.try(candidate)
	}
}

// Numbers of pieces into which a list is cut at most. Finer cuts of a long list cost many runs and gain little each.
const (
	coarse = 4
	fine   = 16
)

// cutAll leaves out ranges of each list, halving their length down to the given fraction of what is left.
func (s *shrinker) cutAll(pieces int) {
	for i := 0; i < len(lists(s.best)); i++ {
		length := func() int { return lists(s.best)[i].len() }
		for chunk := length(); chunk >= 1 && chunk*pieces >= length(); chunk /= 2 {
			// From the end: what comes after the failure is never needed, and its removal disturbs nothing.
			for hi := length(); hi > 0 && s.runs < s.budget; hi -= chunk {
				candidate := s.best.Clone()
				lists(candidate)[i].remove(max(hi-chunk, 0), hi)
				s.try(candidate)
			}
		}
	}
}
