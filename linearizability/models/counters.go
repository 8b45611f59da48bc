package models

import (
	"slices"

	"weir/linearizability/history"
)

// Not every addition to a counter reports its total: the answer may be lost, and a batch reports at most the total of its last member.
// The model then computes the total itself. That can have several results, because a counter begins again at 0 when its messages expire.

// totalsTracked is how many possible totals a message can have before the model accepts any.
const totalsTracked = 64

// addsUp reports whether the total that a publish reports is right.
func (s *State) addsUp(r *history.Record) bool {
	if r.Counter == nil {
		return true
	}
	before := s.lastOn(r.Subject).totals()
	if before == nil && s.work.totalsDropped {
		s.work.reached.Totals = true
	}
	return before == nil || slices.Contains(before, r.Counter.Total-r.Counter.Incr)
}

// totals returns the totals that a counter can have while m is its last message, or nil if they are not known. m may be nil.
func (m *message) totals() []int64 {
	switch {
	case m == nil:
		return []int64{0}
	case m.Counter != nil:
		return []int64{m.Counter.Total}
	default:
		return m.computedTotals
	}
}

// computeTotals returns the totals to which an addition can lead that reports none, or nil.
func (s *State) computeTotals(r *history.Record) (totals []int64) {
	if !r.Adds || r.Counter != nil {
		return nil
	}

	for previous := s.lastOn(r.Subject); previous.totals() != nil; {
		if len(totals) >= totalsTracked {
			s.work.totalsDropped = true
			return nil
		}
		for _, total := range previous.totals() {
			totals = append(totals, total+r.Incr)
		}
		switch {
		case previous == nil || s.stays(r, previous):
			slices.Sort(totals)
			return slices.Compact(totals)
		case s.limits.ExpiresOutOfOrder:
			previous = s.previousOnSubject(previous)
		default:
			previous = nil
		}
	}
	return nil
}

// restartCounter computes the totals of a counter again, given that it was 0 before the message first. It reports whether the next
// reported total, if there is any, agrees.
func (s *State) restartCounter(first *message) bool {
	var total int64
	for m := first; m != nil; m = s.nextOnSubject(m) {
		if m.Counter != nil {
			return m.Counter.Total == total+m.Counter.Incr
		}
		if !m.Adds {
			break
		}
		total += m.Incr
		restarted := *m
		restarted.computedTotals = []int64{total}
		s.replace(&restarted)
	}
	return true
}
