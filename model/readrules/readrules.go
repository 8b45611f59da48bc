// Package readrules says which stored messages a user may read. The Rules of a checked user, who has the permission check_reads, apply to
// every stream. The subscribe rules of any other user are a Subscriber, which yields Rules for each stream that it restricts.
//
// Only the user's own server knows the user, and only the leader of a stream can tell what a request would read. So the user's server adds
// the rules to each API request, as a header field, and the leader enforces them. A request can have the rules of several users, and all of
// them apply. So a field can only take rights away, and a client gains nothing by forging one.
package readrules

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/model/cost"
	"weir/model/subject"
)

// Field is the name of the header field. Its value is a list of patterns with spaces between them. An allowed pattern begins with "+", and
// a denied pattern with "-".
const Field = "Weir-Reader"

// These bound the rules of a checked user, whose configuration is refused beyond them, and the summary of any other user's rules.
const (
	EntriesMax = 256
	BytesMax   = 8 << 10
)

// Rules are the patterns that a user may and may not read. They are immutable, and nil Rules allow everything.
type Rules struct {
	// text is set only in the rules of a checked user.
	text        string
	allow, deny patterns
	// These are set only in the rules of a Scope. closed has the stream's subjects that are not covered, and coarse is that of the Subscriber.
	explains, coarse bool
	closed           patterns
	// trial is set only by OnTrial. It is called with each subject and pattern that the rules are asked about.
	trial func(pattern string)
	// also has the rules of further users, or is nil; see Both.
	also *Rules
}

// New returns the rules for valid patterns, or an error if they allow nothing or exceed a bound.
func New(allow, deny []string) (*Rules, error) {
	return Parse(strings.Join(slices.Concat(marked("+", allow), marked("-", deny)), " "))
}

// marked returns the entries of a header field for some patterns.
func marked(mark string, patterns []string) (entries []string) {
	for _, pattern := range patterns {
		entries = append(entries, mark+pattern)
	}
	return entries
}

var errMalformed = errors.New("the rules are not a list of allowed patterns, followed by denied patterns")

// Parse reads a value of Field.
func Parse(text string) (*Rules, error) {
	if len(text) > BytesMax || strings.Count(text, " ") >= EntriesMax {
		return nil, fmt.Errorf("the rules exceed %d entries or %d bytes; combine entries with wildcards", EntriesMax, BytesMax)
	}

	entries := strings.Split(text, " ")
	allowed := 0
	for i, entry := range entries {
		switch {
		case len(entry) < 2 || !subject.Valid(entry[1:]):
			return nil, errMalformed
		case entry[0] == '+' && i == allowed:
			allowed++
		case entry[0] != '-' || allowed == 0:
			return nil, errMalformed
		}
		entries[i] = entry[1:]
	}
	return &Rules{text: text, allow: newPatterns(entries[:allowed]), deny: newPatterns(entries[allowed:])}, nil
}

// String returns the value of Field for the rules of one checked user.
func (r *Rules) String() string { return r.text }

// Both returns the rules that allow what a and b both allow.
func Both(a, b *Rules) *Rules {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	both := *a
	both.also = Both(a.also, b)
	return &both
}

// Cost estimates the work of comparing filters with the rules.
func (r *Rules) Cost(filters []string) (work cost.Work) {
	for ; r != nil; r = r.also {
		work += cost.Of(max(len(filters), 1)*min(r.allow.len()+r.deny.len(), 2*fewPatterns), cost.Match)
		for _, filter := range filters {
			if strings.Contains(filter, "*") { // it is compared with each denied token in its place
				work += cost.Of(r.deny.len(), cost.Examine)
			}
		}
	}
	return work
}

// Permits reports whether the rules allow a message with this subject to be read. Wildcards in the subject are ordinary tokens.
func Permits[T subject.Text](r *Rules, stored T) bool {
	for ; r != nil; r = r.also {
		if r.trial != nil {
			r.trial(string(stored))
		}
		if !matches(r.allow, stored) || matches(r.deny, stored) {
			return false
		}
	}
	return true
}

// Denies reports whether a denied entry, or a new name that a transform gives it, matches the subject of a message.
func Denies[T subject.Text](r *Rules, stored T) bool {
	return r != nil && (matches(r.deny, stored) || Denies(r.also, stored))
}

// Covers reports whether a pattern is valid, the allowed entries contain it, and no denied entry overlaps it. Every message that such a
// pattern selects may be read.
func (r *Rules) Covers(pattern string) bool {
	for ; r != nil; r = r.also {
		if !r.covers(pattern, r.deny) {
			return false
		}
	}
	return true
}

// covers is Covers for the first user alone, with the denied patterns that count.
func (r *Rules) covers(pattern string, deny patterns) bool {
	if r.trial != nil {
		r.trial(pattern)
	}
	return subject.Valid(pattern) && r.allow.contain(pattern) && !deny.overlap(pattern)
}

// CoversAll is Covers for each of the filters. An empty list selects all subjects.
func (r *Rules) CoversAll(filters []string) bool { return r.CoversExcept(filters, nil) }

// CoversExcept is CoversAll for a consumer that leaves out the messages which match the hidden patterns.
func (r *Rules) CoversExcept(filters, hidden []string) bool {
	if len(filters) == 0 {
		return r.CoversExcept([]string{">"}, hidden)
	}
	for ; r != nil; r = r.also {
		deny := r.deny
		if len(hidden) > 0 {
			deny = newPatterns(slices.DeleteFunc(slices.Collect(deny.all()), newPatterns(hidden).oneContains))
		}
		if slices.ContainsFunc(filters, func(filter string) bool { return !r.covers(filter, deny) }) {
			return false
		}
	}
	return true
}

// Narrow returns the filters and the hidden patterns of a consumer that selects exactly the readable messages of the given filters. No
// filter of the result contains another. It returns no filters if nothing is readable, or if there would be more than limit.
func (r *Rules) Narrow(filters []string, limit int) (narrowed, hidden []string) {
	if len(filters) == 0 {
		filters = []string{">"}
	}
	if slices.ContainsFunc(filters, func(filter string) bool { return !subject.Valid(filter) }) {
		return nil, nil
	}

	var deny patterns
	for ; r != nil; r = r.also {
		if r.coarse { // such rules lack some of what the user may read
			return nil, nil
		}
		filters, deny = widest(r.allowedParts(filters, limit)), union(deny, r.deny)
	}
	narrowed = slices.DeleteFunc(filters, deny.contain)
	return narrowed, deny.overlappingAny(narrowed)
}

// DeniedIn returns the denied entries that overlap one of the valid filters. An empty list selects all subjects.
func (r *Rules) DeniedIn(filters []string) (denied []string) {
	if len(filters) == 0 {
		filters = []string{">"}
	}
	for ; r != nil; r = r.also {
		valid := slices.DeleteFunc(slices.Clone(filters), func(filter string) bool { return !subject.Valid(filter) })
		denied = append(denied, r.deny.overlappingAny(valid)...)
	}
	return denied
}

// allowedParts returns what valid filters have in common with each allowed entry, or nil if that is more than limit patterns.
func (r *Rules) allowedParts(filters []string, limit int) (parts []string) {
	var partial []string
	for _, filter := range filters {
		if r.allow.contain(filter) {
			parts = append(parts, filter)
		} else {
			partial = append(partial, filter)
		}
	}

	selected := newPatterns(partial)
	for entry := range r.allow.all() {
		for filter := range selected.overlapping(entry) {
			part, _ := subject.Intersection(filter, entry)
			parts = append(parts, part)
		}
		if len(parts) > limit {
			return nil
		}
	}
	return parts
}

// widest sorts patterns, and leaves out those that another pattern contains, because a consumer may not have both as filters.
func widest(patterns []string) []string {
	patterns = distinct(patterns)
	all := subject.NewPatterns(patterns)
	return slices.DeleteFunc(patterns, func(pattern string) bool { return all.Covers(pattern, true) })
}
