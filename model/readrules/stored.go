package readrules

import (
	"slices"
	"strings"

	"weir/model/subject"
)

// A stream can hold subjects that its configuration does not show: those that it used to capture, those of an origin that is elsewhere or
// has been deleted, and those of the deliveries that it captures. So the rules are also compared with the subjects that are really stored.

// Stored has the subjects of the messages in a stream.
type Stored interface {
	// HasSubject reports whether a subject matches a valid pattern. sure is false if it has given up after examining budget subjects.
	HasSubject(pattern string, budget int) (found, sure bool)
	// SubjectFrom returns the first subject in byte order that is not less than from, or "".
	SubjectFrom(from string) string
}

// searchBudget is how many subjects one search of the stored subjects examines.
const searchBudget = 1024

// Opaque reports whether the stream copies an origin whose subjects are unknown, so that any new message can change the result of Rules.
func (c *Scope) Opaque() bool { return c.opaque }

// restrictsStored reports whether the rules mention a stored subject, and do not allow all stored subjects.
func (c *Scope) restrictsStored(stored Stored) bool {
	holds := func(entry string) bool {
		found, sure := stored.HasSubject(entry, searchBudget)
		// If the configuration shows the stream's subjects, a search that is cut short is no reason to doubt it.
		return found || !sure && c.opaque
	}
	switch {
	case slices.ContainsFunc(c.rules.deny, holds):
		return true
	case c.subscriber.allowsAll(), c.mentioned && !c.opaque:
		return false
	case !c.mentioned && !slices.ContainsFunc(c.subscriber.allow, holds) && !slices.ContainsFunc(c.subscriber.merged, holds):
		return false
	}
	return !c.allowsStored(stored)
}

// allowsStored reports whether an allowed pattern matches each stored subject. It reports false if there are too many to tell.
func (c *Scope) allowsStored(stored Stored) bool {
	from := ""
	for range searchBudget {
		next := stored.SubjectFrom(from)
		if next == "" {
			return true
		}
		at := slices.IndexFunc(c.rules.allow, func(entry string) bool { return subject.Matches(next, entry) })
		if at < 0 {
			return false
		}

		from = next + "\x00"
		if prefix, open := strings.CutSuffix(c.rules.allow[at], ".>"); open {
			// The entry matches every subject that begins with the same tokens, and "/" is the byte that follows ".".
			from = strings.Join(subject.Tokenize(next)[:subject.TokenCount(prefix)], ".") + "/"
		}
	}
	return false
}
