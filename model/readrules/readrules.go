// Package readrules says which stored messages a user may read. The Rules of a checked user, who has the permission check_reads, apply to
// every stream. The subscribe rules of any other user are a Subscriber, which yields Rules for the streams whose subjects it mentions.
//
// Only the user's own server knows the user, and only the leader of a stream can tell what a request would read. So the user's server adds
// the rules to each API request, as a header field, and the leader enforces them. The field can only take rights away, so a client gains
// nothing by forging it.
package readrules

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/model/subject"
)

// Field is the name of the header field. Its value is a list of patterns with spaces between them. An allowed pattern begins with "+", and
// a denied pattern with "-".
const Field = "Weir-Reader"

const (
	// EntriesMax bounds the entries of the rules, which travel with every request.
	EntriesMax = 256
	// BytesMax bounds the value of Field.
	BytesMax = 8 << 10
	// PatternsMax bounds the patterns of one request or consumer, because each pattern is compared with every entry.
	PatternsMax = 1024
)

// Rules are the patterns that a user may and may not read. They are immutable.
type Rules struct {
	text        string
	allow, deny []string
	// The rest is set only in the rules of a Scope, which have no text. closed has the stream's subjects that are not covered, and coarse
	// is that of the Subscriber.
	explains, coarse bool
	closed           []string
}

// New returns the rules for valid patterns, or an error if they allow nothing or exceed a bound.
func New(allow, deny []string) (*Rules, error) {
	var entries []string
	for _, pattern := range allow {
		entries = append(entries, "+"+pattern)
	}
	for _, pattern := range deny {
		entries = append(entries, "-"+pattern)
	}
	return Parse(strings.Join(entries, " "))
}

var errMalformed = errors.New("the rules are not a list of allowed patterns, followed by denied patterns")

// Parse reads a value of Field. It runs for every request, and so leaves the syntax of the patterns to the server that has written them.
func Parse(text string) (*Rules, error) {
	if len(text) > BytesMax || strings.Count(text, " ") >= EntriesMax {
		return nil, fmt.Errorf("the rules exceed %d entries or %d bytes; combine entries with wildcards", EntriesMax, BytesMax)
	}

	patterns := strings.Split(text, " ")
	allowed := 0
	for i, entry := range patterns {
		switch {
		case len(entry) < 2:
			return nil, errMalformed
		case entry[0] == '+' && i == allowed:
			allowed++
		case entry[0] != '-' || allowed == 0:
			return nil, errMalformed
		}
		patterns[i] = entry[1:]
	}
	return &Rules{text: text, allow: patterns[:allowed], deny: patterns[allowed:]}, nil
}

// String returns the value of Field.
func (r *Rules) String() string { return r.text }

// Len returns the number of entries.
func (r *Rules) Len() int { return len(r.allow) + len(r.deny) }

// Permits reports whether the rules allow a message with this subject to be read. Wildcards in the subject are ordinary tokens.
func Permits[T subject.Text](r *Rules, stored T) bool {
	matches := func(entry string) bool { return subject.Matches(stored, entry) }
	return slices.ContainsFunc(r.allow, matches) && !slices.ContainsFunc(r.deny, matches)
}

// Denies reports whether a denied entry matches the subject of a message, whatever the allowed entries say. In the rules of a Scope, that
// includes the names which transforms have given to denied subjects.
func Denies[T subject.Text](r *Rules, stored T) bool {
	return slices.ContainsFunc(r.deny, func(entry string) bool { return subject.Matches(stored, entry) })
}

// Covers reports whether a pattern is valid, the allowed entries contain it, and no denied entry overlaps it. Every message that such a
// pattern selects may be read.
func (r *Rules) Covers(pattern string) bool {
	return subject.Valid(pattern) && containedIn(pattern, r.allow) && !overlapsAny(pattern, r.deny)
}

// containedIn reports whether every subject that matches a pattern matches one of the entries.
func containedIn(pattern string, entries []string) bool {
	contained := func(pattern string) bool {
		return slices.ContainsFunc(entries, func(entry string) bool { return subject.Subset(pattern, entry) })
	}
	// Several entries can share a ">" by the number of tokens, as "a.*" and "a.*.>" share "a.>". No list of literals adds up to a "*".
	for !contained(pattern) {
		head, open := strings.CutSuffix(pattern, ">")
		if !open || head != "" && !strings.HasSuffix(head, ".") || !contained(head+"*") {
			return false
		}
		pattern = head + "*.>"
	}
	return true
}

// CoversAll is Covers for each of at most PatternsMax filters. An empty list selects all subjects.
func (r *Rules) CoversAll(filters []string) bool {
	if len(filters) == 0 {
		return r.Covers(">")
	}
	uncovered := func(filter string) bool { return !r.Covers(filter) }
	return len(filters) <= PatternsMax && !slices.ContainsFunc(filters, uncovered)
}

// Narrow returns covered filters that select exactly the readable messages of the given filters. No filter of the result contains another.
// It reports false if nothing is readable, if a denied entry overlaps the result, or if that would have more than EntriesMax filters.
func (r *Rules) Narrow(filters []string) (narrowed []string, ok bool) {
	if len(filters) == 0 {
		filters = []string{">"}
	}
	if len(filters) > PatternsMax || r.coarse { // coarse rules lack some of what the user may read
		return nil, false
	}

	var parts []string
	for _, filter := range filters {
		if !subject.Valid(filter) {
			return nil, false
		}
		for _, entry := range r.allow {
			if part, overlaps := subject.Intersection(filter, entry); overlaps {
				parts = append(parts, part)
			}
		}
		if len(parts) > EntriesMax {
			return nil, false
		}
	}

	narrowed = widest(parts)
	return narrowed, len(narrowed) > 0 && r.CoversAll(narrowed)
}

// widest leaves out the patterns that another pattern contains, because a consumer may not have both as filters.
func widest(patterns []string) (result []string) {
	for _, pattern := range patterns {
		if slices.ContainsFunc(result, func(other string) bool { return subject.Subset(pattern, other) }) {
			continue
		}
		result = slices.DeleteFunc(result, func(other string) bool { return subject.Subset(other, pattern) })
		result = append(result, pattern)
	}
	return result
}
