package subject

import (
	"bytes"
	"slices"
	"strings"
)

// Scan finds the subjects of a tree that match any of several patterns, in bounded steps. The tree may change between steps: subjects
// present throughout are visited, others may be.
//
// Patterns with only trailing wildcards are looked up individually, at a cost proportional to their matches. A pattern with a literal after
// a wildcard examines more subjects than it matches, so many such patterns with a common prefix share one walk.
type Scan struct {
	parts []scanPart
	// from is where the first part resumes.
	from []byte
}

// scanPart is one pattern, or all patterns below one literal prefix.
type scanPart struct {
	pattern []byte
	all     *Patterns
	// unindexed are the patterns that have yet to be added to all.
	unindexed []string
}

// scanAlone is the number of patterns with a common prefix up to which each is looked up alone.
const scanAlone = 4

// NewScan returns a scan for the patterns. An invalid pattern is treated as a literal.
func NewScan(patterns []string) *Scan {
	s := &Scan{parts: make([]scanPart, 0, len(patterns))}
	type prefixed struct{ prefix, pattern string }
	var sparse []prefixed
	for _, pattern := range patterns {
		if pattern != "" && Valid(pattern) && literalAfterWildcard(pattern) {
			sparse = append(sparse, prefixed{pattern[:LiteralPrefix(pattern)], pattern})
		} else if pattern != "" {
			s.parts = append(s.parts, scanPart{pattern: []byte(pattern)})
		}
	}
	slices.SortFunc(sparse, func(a, b prefixed) int { return strings.Compare(a.prefix, b.prefix) })
	for len(sparse) > 0 {
		n, common := 1, sparse[0].prefix
		for n < len(sparse) && strings.HasPrefix(sparse[n].prefix, common) {
			n++
		}
		if n > scanAlone {
			part := scanPart{pattern: []byte(common + ">"), all: new(Patterns), unindexed: make([]string, n)}
			for i, p := range sparse[:n] {
				part.unindexed[i] = p.pattern
			}
			s.parts = append(s.parts, part)
		} else {
			for _, p := range sparse[:n] {
				s.parts = append(s.parts, scanPart{pattern: []byte(p.pattern)})
			}
		}
		sparse = sparse[n:]
	}
	return s
}

// literalAfterWildcard reports whether a literal token of the pattern follows a wildcard.
func literalAfterWildcard(pattern string) bool {
	for lo := LiteralPrefix(pattern); lo < len(pattern); {
		hi := TokenEnd(pattern, lo)
		if !isToken(pattern, lo, hi, anyToken) && !isToken(pattern, lo, hi, anyTail) {
			return true
		}
		lo = hi + 1
	}
	return false
}

// Step continues a scan and reports whether it is complete. It stops early if visit returns false or the budget runs out; each subject and
// pattern examined costs about one unit. A subject may be visited once per matching pattern. visit must not modify the tree.
func (t *Tree) Step(s *Scan, budget *int, visit func(subject []byte, v *uint32) bool) (done bool) {
	for len(s.parts) > 0 {
		part := &s.parts[0]
		if len(part.unindexed) > 0 {
			if part.all.AddSome(&part.unindexed, budget); *budget <= 0 {
				return false
			}
		}
		wanted := visit
		if part.all != nil {
			wanted = func(subject []byte, v *uint32) bool {
				before := part.all.Steps
				matches := part.all.Matches(subject)
				*budget -= part.all.Steps - before
				return !matches || visit(subject, v)
			}
		}
		resume, complete := t.query(part.pattern, s.from, budget, wanted)
		if !complete {
			s.from = resume
			return false
		}
		s.from = nil
		s.parts = s.parts[1:]
		if *budget <= 0 {
			return len(s.parts) == 0
		}
	}
	return true
}

// query is QueryFrom with a budget. If it is not complete, it returns the subject at which to resume.
func (t *Tree) query(pattern, from []byte, budget *int, visit func(subject []byte, v *uint32) bool) (resume []byte, complete bool) {
	*budget--
	prefix := pattern[:LiteralPrefix(pattern)]
	if len(prefix) == len(pattern) || !Valid(pattern) {
		if v := t.Get(pattern); v != nil && bytes.Compare(pattern, from) >= 0 && !visit(pattern, v) {
			return pattern, false
		}
		return nil, true
	}
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}
	var key, target []byte
	leaf, i := t.seek(from)
	for leaf != nil {
		key = leaf.appendKey(key[:0], i)
		if !bytes.HasPrefix(key, prefix) {
			return nil, true
		}
		if *budget <= 0 {
			return key, false
		}
		*budget--
		matches, skip := false, false
		matches, skip, target = advance(target[:0], key, pattern)
		if matches && !visit(key, &leaf.values[i]) {
			return key, false
		}
		i++
		if !skip {
			// The key followed by a zero byte is its immediate successor.
			target = append(append(target[:0], key...), 0)
		} else if i < leaf.len() {
			assertForward(target, key, i)
			i, _ = leaf.search(target)
		}
		if i >= leaf.len() {
			leaf, i = t.seek(target)
		}
	}
	return nil, true
}
