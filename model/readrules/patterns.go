package readrules

import (
	"iter"
	"slices"
	"strings"

	"weir/model/subject"
)

// patterns is an immutable set of valid patterns. It is a union of lists, so that the rules for each stream can add a few patterns to a
// user's thousands without copying those. The zero value is empty.
type patterns []*patternList

type patternList struct {
	entries []string
	// index has the entries if there are more than fewPatterns. A search counts its steps there, and servers in one process can share
	// their users, so each search works on a copy of this struct.
	index *subject.Patterns
}

// fewPatterns is the length up to which a list is searched entry by entry, to spare most users the memory of an index.
const fewPatterns = 8

func newPatterns(entries []string) patterns {
	if len(entries) == 0 {
		return nil
	}
	list := &patternList{entries: entries}
	if len(entries) > fewPatterns {
		list.index = subject.NewPatterns(entries)
	}
	return patterns{list}
}

// everything matches every subject.
var everything = newPatterns([]string{">"})

func union(sets ...patterns) patterns { return slices.Concat(sets...) }

func (p patterns) all() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, list := range p {
			for _, entry := range list.entries {
				if !yield(entry) {
					return
				}
			}
		}
	}
}

func (p patterns) len() (n int) {
	for _, list := range p {
		n += len(list.entries)
	}
	return n
}

func (p patterns) equal(other patterns) bool {
	return slices.EqualFunc(p, other, func(a, b *patternList) bool { return a == b || slices.Equal(a.entries, b.entries) })
}

// matches reports whether an entry matches a subject. Wildcards in the subject are ordinary tokens.
func matches[T subject.Text](p patterns, stored T) bool {
	return slices.ContainsFunc(p, func(list *patternList) bool {
		if list.index == nil {
			return slices.ContainsFunc(list.entries, func(entry string) bool { return subject.Matches(stored, entry) })
		}
		index := *list.index
		return index.Matches([]byte(stored))
	})
}

// overlap reports whether some subject matches both an entry and a valid pattern.
func (p patterns) overlap(pattern string) bool {
	return slices.ContainsFunc(p, func(list *patternList) bool {
		if list.index == nil {
			return slices.ContainsFunc(list.entries, func(entry string) bool { return subject.Overlaps(pattern, entry) })
		}
		index := *list.index
		return index.Overlaps(pattern, false)
	})
}

// overlapping yields the entries that overlap a valid pattern. It reads the whole set unless there is none.
func (p patterns) overlapping(pattern string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !p.overlap(pattern) {
			return
		}
		for entry := range p.all() {
			if subject.Overlaps(pattern, entry) && !yield(entry) {
				return
			}
		}
	}
}

// overlappingAny returns the entries that overlap one of some valid patterns.
func (p patterns) overlappingAny(others []string) []string {
	selected := newPatterns(others)
	return slices.DeleteFunc(slices.Collect(p.all()), func(entry string) bool { return !selected.overlap(entry) })
}

// find returns the first entry that overlaps a valid pattern and meets a condition, or "". A nil condition is always met.
func (p patterns) find(pattern string, meets func(entry string) bool) string {
	for entry := range p.overlapping(pattern) {
		if meets == nil || meets(entry) {
			return entry
		}
	}
	return ""
}

// contain reports whether every subject that matches a valid pattern matches one of the entries.
func (p patterns) contain(pattern string) bool {
	// Several entries can share a ">" by the number of tokens, as "a.*" and "a.*.>" share "a.>". No list of literals adds up to a "*".
	for !p.oneContains(pattern) {
		head, open := strings.CutSuffix(pattern, ">")
		if !open || head != "" && !strings.HasSuffix(head, ".") || !p.oneContains(head+"*") {
			return false
		}
		pattern = head + "*.>"
	}
	return true
}

// oneContains is contain for a single entry.
func (p patterns) oneContains(pattern string) bool {
	return slices.ContainsFunc(p, func(list *patternList) bool {
		if list.index == nil {
			return slices.ContainsFunc(list.entries, func(entry string) bool { return subject.Subset(pattern, entry) })
		}
		index := *list.index
		return index.Covers(pattern, false)
	})
}

// containEach reports whether each of some patterns is contained in one of the entries.
func (p patterns) containEach(others patterns) bool {
	for pattern := range others.all() {
		if !p.oneContains(pattern) {
			return false
		}
	}
	return true
}

func distinct(entries []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(entries)))
}
