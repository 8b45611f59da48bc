package auth

import (
	"slices"

	"weir/model/subject"
)

// rule is one entry of a list.
type rule struct {
	pattern string
	// queue is a literal or a pattern; empty when the entry names no group.
	queue string
	// implied is set if it follows from another rule, and is not configured.
	implied bool
}

// fewRules is the length up to which a list is searched entry by entry. That is as fast as an index, and takes no memory for each login.
const fewRules = 16

// ruleList holds the entries that allow or deny one action. The time for a search does not grow with their number. The zero value is
// empty. Several goroutines may search a list at once.
type ruleList struct {
	entries []rule
	// index has all entries if there are more than fewRules, and is otherwise nil.
	index *ruleIndex
}

// ruleIndex holds the patterns of a long list, by the queue groups of their entries.
type ruleIndex struct {
	// plain has the entries without a group, and named all others.
	plain, named subject.Patterns
	// byQueue has the entries of named once more. queuePatterns are its keys that have wildcards.
	byQueue       map[string]*subject.Patterns
	queuePatterns []string
}

// add appends entries with valid patterns.
func (l *ruleList) add(entries ...rule) {
	l.entries = append(l.entries, entries...)
	if len(l.entries) <= fewRules {
		return
	}

	if l.index == nil {
		l.index, entries = &ruleIndex{byQueue: map[string]*subject.Patterns{}}, l.entries
	}
	for _, r := range entries {
		l.index.add(r)
	}
}

func (x *ruleIndex) add(r rule) {
	if r.queue == "" {
		x.plain.Add(r.pattern)
		return
	}

	x.named.Add(r.pattern)
	if x.byQueue[r.queue] == nil {
		x.byQueue[r.queue] = new(subject.Patterns)
		if subject.HasWildcard(r.queue) {
			x.queuePatterns = append(x.queuePatterns, r.queue)
		}
	}
	x.byQueue[r.queue].Add(r.pattern)
}

// relation is what a search asks of the pattern of an entry.
type relation string

const (
	// matching patterns match a subject, in which wildcards are ordinary tokens.
	matching relation = "matching"
	// covering patterns match every subject that another pattern matches.
	covering relation = "covering"
	// overlapping patterns have a subject in common with another pattern.
	overlapping relation = "overlapping"
)

// holds reports whether the pattern of an entry has the relation to a subject or pattern.
func (r relation) holds(entry string, text []byte) bool {
	switch r {
	case matching:
		return subject.Matches(text, entry)
	case covering:
		return subject.Subset(text, entry)
	default:
		return subject.Overlaps(text, entry)
	}
}

// holdsIn is holds for any pattern of a set. It takes a copy of the set, because a search counts its steps there.
func (r relation) holdsIn(set subject.Patterns, text []byte) bool {
	switch {
	case r == matching, r == covering && !subject.HasWildcard(text): // unlike Covers, Matches needs no copy of a long subject
		return set.Matches(text)
	case r == covering:
		return set.Covers(string(text), false)
	default:
		return set.Overlaps(string(text), false)
	}
}

// findings say which kinds of entries a search has found. For "jobs.a" in the group "red", the entry "jobs.>" sets plain, "jobs.> blue"
// sets named, and "jobs.> red" sets both named and group.
type findings struct{ plain, named, group bool }

// bindGroup reports whether an entry applies to the queue group of the search, because it names either that group or none.
func (f findings) bindGroup() bool { return f.plain || f.group }

// any reports whether any entry was found.
func (f findings) any() bool { return f.plain || f.named }

// search looks for the entries that have a relation to a subject or pattern. queue may be empty.
func (l *ruleList) search(wanted relation, text, queue []byte) (found findings) {
	// The index answers only for valid patterns. A client's pattern is checked after its permission, as nats-server does it.
	if l.index != nil && (wanted == matching || subject.Valid(text)) {
		return l.index.search(wanted, text, queue)
	}

	for i := range l.entries {
		switch r := &l.entries[i]; {
		case !wanted.holds(r.pattern, text):
		case r.queue == "":
			found.plain = true
		default:
			found.named = true
			found.group = found.group || queueMatches(queue, r.queue)
		}
	}
	return found
}

func (x *ruleIndex) search(wanted relation, text, queue []byte) findings {
	found := findings{plain: wanted.holdsIn(x.plain, text), named: wanted.holdsIn(x.named, text)}
	if !found.named {
		return found
	}

	exact := x.byQueue[string(queue)]
	found.group = exact != nil && wanted.holdsIn(*exact, text) || slices.ContainsFunc(x.queuePatterns, func(named string) bool {
		return queueMatches(queue, named) && wanted.holdsIn(*x.byQueue[named], text)
	})
	return found
}

// matches reports whether any entry matches a subject. It is search for the lists of publishing, which every message is checked against.
func (l *ruleList) matches(to []byte) bool {
	if l.index != nil {
		return l.index.search(matching, to, nil).any()
	}
	return slices.ContainsFunc(l.entries, func(r rule) bool { return subject.Matches(to, r.pattern) })
}

// queueMatches reports whether a queue group matches the one that a rule names. Group names may themselves look like patterns.
func queueMatches(queue []byte, named string) bool {
	return string(queue) == named || (subject.Valid(named) && subject.Matches(queue, named))
}
