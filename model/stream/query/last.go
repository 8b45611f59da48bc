package query

import (
	"slices"

	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// LastSearch finds the last message of every subject that matches one of several patterns.
//
// It runs in steps, between which the stream may change. The result is exact for the state at the last step: the search scans the
// subjects once, then examines the messages stored meanwhile, and finally revalidates its findings.
type LastSearch struct {
	patterns []string
	scan     *subject.Scan // nil before the first step
	upTo     uint64
	limit    int
	// last maps each subject found so far to its last message. Messages after seen have not been examined.
	last       map[string]uint64
	seen       uint64
	generation uint64
	all        *subject.Patterns // compiled from patterns on first use
	overflow   bool
}

// NewLastSearch returns a search for the last messages at or below upTo; 0 means no bound. It fails if more than limit subjects
// match.
func NewLastSearch(patterns []string, upTo uint64, limit int) *LastSearch {
	return &LastSearch{patterns: patterns, upTo: upTo, limit: limit}
}

func (s *LastSearch) step(x *index.Index, budget int) (done bool) {
	starting := s.scan == nil || s.generation != x.Generation()
	if starting {
		s.scan, s.last, s.seen, s.generation = subject.NewScan(s.patterns), map[string]uint64{}, x.Last(), x.Generation()
	}
	complete := x.Subjects.Step(s.scan, &budget, func(text string, seqs *index.Messages) bool {
		if seq, ok := seqs.Prev(s.bound(x)); ok {
			s.last[text] = seq
		}
		s.overflow = len(s.last) > s.limit
		return !s.overflow
	})
	switch {
	case s.overflow:
		return true
	case !complete:
		return false
	case starting: // the stream cannot have changed within one step
		return true
	}
	return s.catchUp(x, budget) || s.overflow
}

func (s *LastSearch) bound(x *index.Index) uint64 {
	if s.upTo == 0 {
		return x.Last()
	}
	return s.upTo
}

// catchUp examines the messages stored since the search started, and reports whether it reached the end.
func (s *LastSearch) catchUp(x *index.Index, budget int) bool {
	if s.all == nil {
		s.all = subject.NewPatterns(s.patterns)
	}
	for seq, ok := x.Live().Next(s.seen + 1); ok && seq <= s.bound(x); seq, ok = x.Live().Next(seq + 1) {
		if budget <= 0 {
			return false
		}
		before := s.all.Steps
		if text := x.Subject(seq); s.all.Matches([]byte(text)) {
			s.last[text] = seq
			if s.overflow = len(s.last) > s.limit; s.overflow {
				return false
			}
		}
		budget -= 1 + s.all.Steps - before
		s.seen = seq
	}
	// Messages found in earlier steps may have been removed since.
	for text := range s.last { // order-free: each subject is looked at by itself
		id := x.Subjects.Find([]byte(text))
		if id == index.NoSubject {
			delete(s.last, text)
			continue
		}
		if seq, ok := x.Subjects.Seqs(id).Prev(s.bound(x)); ok {
			s.last[text] = seq
		} else {
			delete(s.last, text)
		}
	}
	return true
}

// Result returns the sequences that a complete search found in ascending order, or false if there are more than the limit.
func (s *LastSearch) Result() (seqs []uint64, ok bool) {
	if s.overflow {
		return nil, false
	}
	for _, seq := range s.last { // order-free: sorted below
		seqs = append(seqs, seq)
	}
	slices.Sort(seqs)
	return seqs, true
}
