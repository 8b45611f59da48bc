package query

import (
	"math"

	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// Search finds the newest message that matches a pattern, or the first one at or after a sequence.
//
// It runs in steps, between which the stream may change. The result is exact for the state at the last step. A complete search can be
// stepped again, which mostly costs a look at the messages stored since.
//
// It alternates between walking the messages and scanning the matching subjects, and stops when either finishes. The walk is fast for
// patterns that match many messages, the scan for patterns that match few.
type Search struct {
	pattern string
	newest  bool
	from    uint64 // lowest acceptable sequence; 0 if newest
	// best is the result so far. It is final once complete is set.
	best     uint64
	complete bool
	// at is the next sequence of the walk, which descends if newest. The messages already passed do not match.
	at   uint64
	scan *subject.Scan // nil before the first step and after the last
	// generation and seen are the index's generation and last sequence at the previous step. begun is its last sequence when the scan
	// started.
	generation, seen, begun uint64
	restarts                int
	looked                  int
}

const (
	// searchRestartsMax is how often a search may restart, because its candidate was removed, before it ignores its budget. This
	// guarantees that it ends.
	searchRestartsMax = 4
	// A search examines a number of messages, and then as many subjects, in each turn. The first turns are short, because they suffice for a
	// narrow pattern.
	searchTurnMin, searchTurnMax = 8, 256
)

// NewestOf returns a search for the newest message that matches a pattern.
func NewestOf(pattern string) *Search { return &Search{pattern: pattern, newest: true} }

// FirstOf returns a search for the first message at or after from that matches a pattern.
func FirstOf(pattern string, from uint64) *Search {
	return &Search{pattern: pattern, from: max(from, 1)}
}

// Result returns the sequence that a complete search found, or 0 if no message matches.
func (s *Search) Result() uint64 { return s.best }

// Looked returns roughly how many messages and subjects the search has examined.
func (s *Search) Looked() int { return s.looked }

func (s *Search) step(x *index.Index, budget int) (done bool) {
	if s.lookUp(x) {
		return true
	}
	s.resume(x)
	if s.restarts > searchRestartsMax {
		budget = math.MaxInt
	}
	for !s.complete {
		if budget <= 0 {
			return false
		}
		turn := min(max(s.looked, searchTurnMin), searchTurnMax)
		s.walkMessages(x, turn)
		if !s.complete {
			s.scanSubjects(x, turn)
		}
		budget -= 2 * turn
		s.looked += 2 * turn
	}
	s.scan, s.restarts = nil, 0
	return true
}

// lookUp answers patterns that need no search, and reports whether it did.
func (s *Search) lookUp(x *index.Index) bool {
	switch {
	case !subject.HasWildcard(s.pattern) || !subject.Valid(s.pattern):
		s.best = 0
		if id := x.Subjects.FindString(s.pattern); id == index.NoSubject {
			return true
		} else if seqs := x.Subjects.Seqs(id); s.newest {
			s.best, _ = seqs.Last()
		} else if seq, ok := seqs.Next(s.from); ok {
			s.best = seq
		}
		return true
	case x.Scope.SelectsAll(s.pattern):
		s.best = 0
		if s.newest {
			s.best, _ = x.Live().Last()
		} else if seq, ok := x.Live().Next(s.from); ok {
			s.best = seq
		}
		return true
	}
	return false
}

// resume starts the search, or accounts for changes to the stream since the previous step.
func (s *Search) resume(x *index.Index) {
	starting := s.scan == nil && !s.complete
	invalid := s.best != 0 && !x.Live().Contains(s.best) || s.generation != x.Generation()
	switch {
	case starting || invalid:
		s.restart(x)
	case s.seen != x.Last() && (s.newest || s.complete && s.best == 0):
		s.catchUp(x)
	}
	s.generation, s.seen = x.Generation(), x.Last()
}

func (s *Search) restart(x *index.Index) {
	s.restarts++
	s.scan, s.best, s.complete, s.begun = subject.NewScan([]string{s.pattern}), 0, false, x.Last()
	if s.at = s.from; s.newest {
		s.at = x.Last()
	}
}

// catchUp examines the messages stored after s.seen. A match among them completes the search.
func (s *Search) catchUp(x *index.Index) {
	next := func(after uint64) (uint64, bool) { return x.Live().Next(after + 1) }
	after := s.seen
	if s.newest {
		next = func(before uint64) (uint64, bool) { return x.Live().Prev(before - 1) }
		after = x.Last() + 1
	}
	for seq, ok := next(after); ok && seq > s.seen; seq, ok = next(seq) {
		if seq >= s.from && subject.Matches(x.Subject(seq), s.pattern) {
			s.best, s.complete = seq, true
			return
		}
	}
}

// walkMessages examines up to count messages.
func (s *Search) walkMessages(x *index.Index, count int) {
	for ; count > 0; count-- {
		next := x.Live().Next
		if s.newest {
			next = x.Live().Prev
		}
		seq, ok := next(s.at)
		if !ok || seq == 0 {
			s.best, s.complete = 0, true
			return
		}
		if subject.Matches(x.Subject(seq), s.pattern) {
			s.best, s.complete = seq, true
			return
		}
		if s.at = seq + 1; s.newest {
			s.at = seq - 1
		}
	}
}

// scanSubjects examines about count subjects.
func (s *Search) scanSubjects(x *index.Index, count int) {
	all := x.Subjects.Step(s.scan, &count, func(_ string, seqs *index.Messages) bool {
		if s.newest {
			last, _ := seqs.Last()
			s.best = max(s.best, last)
		} else if seq, ok := seqs.Next(s.from); ok && (s.best == 0 || seq < s.best) {
			s.best = seq
		}
		return true
	})
	if !all {
		return
	}
	s.complete = true
	if !s.newest && (s.best == 0 || s.best > s.begun) { // a subject that was already scanned may have received an earlier match since
		s.seen = s.begun
		s.catchUp(x)
		s.seen = x.Last()
	}
}

// NewestCost returns about how many messages and subjects a new search for the newest match of a pattern examines. It stops counting above
// most.
func NewestCost(x *index.Index, pattern string, most int) int {
	s := NewestOf(pattern)
	if !s.step(x, most) {
		return most + 1
	}
	return s.looked
}

// cacheMax bounds the searches in a Cache.
const cacheMax = 64

// Cache finds the last message of a pattern and keeps recent searches, so that repeating a question is cheap. Publishers that set
// Nats-Expected-Last-Subject-Sequence-Subject ask the same one for every message. The zero value is ready to use.
type Cache struct {
	searches []*Search // oldest first
}

// Last returns the last message in x that matches a pattern, or 0 if there is none. The result does not depend on what is cached.
func (c *Cache) Last(x *index.Index, pattern string) uint64 {
	s := NewestOf(pattern)
	if s.lookUp(x) {
		return s.best
	}
	s = c.searchFor(pattern)
	s.step(x, math.MaxInt)
	return s.best
}

// Warm searches for about budget messages and subjects, and reports whether that was enough for Last to answer at once.
func (c *Cache) Warm(x *index.Index, pattern string, budget int) bool {
	return NewestOf(pattern).lookUp(x) || c.searchFor(pattern).step(x, budget)
}

// Prepare returns a function that is like Warm, but keeps its progress even if other patterns evict the search between two calls.
func (c *Cache) Prepare(x *index.Index, pattern string) func(budget int) (done bool) {
	s := c.searchFor(pattern)
	return func(budget int) bool {
		if !s.step(x, budget) {
			return false
		}
		*c.searchFor(pattern) = *s
		return true
	}
}

func (c *Cache) searchFor(pattern string) *Search {
	for _, s := range c.searches {
		if s.pattern == pattern {
			return s
		}
	}
	if len(c.searches) >= cacheMax {
		c.searches = append(c.searches[:0], c.searches[cacheMax/2:]...)
	}
	s := NewestOf(pattern)
	c.searches = append(c.searches, s)
	return s
}
