package index

import (
	"math"
	"slices"

	"weir/model/stream/internal/digest"
	"weir/model/subject"
)

// Scope tracks whether all messages match the stream's configured subjects. While they do, a filter that covers these subjects
// selects the whole stream and need not be evaluated.
type Scope struct {
	configured  []string
	patterns    *patternSet // of configured
	expected    *patternSet // from Expect, or nil
	initialized bool
	// strays is set if messages may exist outside the configured subjects, for example after an update or a subject transform.
	strays bool
}

// patternSet indexes a list of subjects on first use, which keeps that work out of the step that creates the stream.
type patternSet struct {
	list, unindexed []string
	indexed         subject.Patterns
}

// Expect announces the subjects of the next configuration. Each call of step indexes some of them, and reports whether that is complete.
func (s *Scope) Expect(subjects []string) (step func(budget int) bool) {
	if slices.Equal(subjects, s.configured) {
		return func(int) bool { return true }
	}
	next := &patternSet{list: subjects, unindexed: subjects}
	s.expected = next
	return func(budget int) bool { return next.indexed.AddSome(&next.unindexed, &budget) }
}

func (s *Scope) configure(configured []string, stored *Subjects) {
	if s.initialized && slices.Equal(configured, s.configured) {
		return
	}
	old := *s
	*s = Scope{configured: configured, patterns: old.expected, initialized: true}
	if s.patterns == nil || !slices.Equal(s.patterns.list, configured) {
		s.patterns = &patternSet{list: configured, unindexed: configured}
	}
	if stored.Len() <= scopeScanMax {
		stored.All(func(text string, _ *Messages) bool { return !s.Observe([]byte(text)) })
		return
	}
	// Assuming strays is always correct; it only disables shortcuts.
	kept := slices.Sorted(slices.Values(configured))
	s.strays = old.strays || slices.ContainsFunc(old.configured, func(pattern string) bool {
		_, found := slices.BinarySearch(kept, pattern)
		return !found
	})
}

// scopeScanMax is the number of stored subjects up to which a new configuration is compared with each of them.
const scopeScanMax = 16 << 10

// Contains reports whether a subject matches the configured subjects.
func (s *Scope) Contains(text []byte) bool {
	if p := s.patterns; len(p.unindexed) > 0 {
		p.indexed.AddSome(&p.unindexed, new(math.MaxInt))
	}
	return s.patterns.indexed.Matches(text)
}

// Observe must be called for each new subject. It reports whether this is the first one outside the configured subjects, which
// invalidates earlier results of SelectsAll.
func (s *Scope) Observe(text []byte) (firstStray bool) {
	if s.strays || s.Contains(text) {
		return false
	}
	s.strays = true
	return true
}

// SelectsAll reports whether every message of the stream is known to match a filter.
func (s *Scope) SelectsAll(filter string) bool {
	if filter == ">" {
		return true
	}
	if s.strays || !subject.Valid(filter) {
		return false
	}
	for _, pattern := range s.configured {
		if !subject.Subset(pattern, filter) {
			return false
		}
	}
	return len(s.configured) > 0
}

// HoldsOnly reports whether these are the configured subjects, and every message of the stream is known to match them.
func (s *Scope) HoldsOnly(subjects []string) bool {
	return !s.strays && slices.Equal(subjects, s.configured)
}

// Digest folds the scope into the hash h.
func (s *Scope) Digest(h uint64) uint64 {
	if s.strays {
		return digest.Mix(h, 1)
	}
	return h
}
