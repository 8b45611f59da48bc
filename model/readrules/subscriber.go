package readrules

import (
	"errors"
	"slices"
	"strings"

	"weir/model/subject"
)

// SubscriberField is the name of the header field with the rules of a user without check_reads. Its value is like that of Field, but may
// also have patterns that begin with "?", and may end in "~"; see Subscriber.
const SubscriberField = "Weir-Subscriber"

// Subscriber has the subscribe rules of a user without check_reads. They bind the user only in the streams whose subjects they mention;
// see Scope. A Subscriber is immutable.
type Subscriber struct {
	text        string
	allow, deny []string
	// merged stands for allowed patterns that did not fit into the field. It mentions all that they mention, and allows nothing.
	merged []string
	// coarse is set if any patterns, allowed or denied, were merged into wider ones.
	coarse bool
}

// NewSubscriber returns the rules for valid patterns, or nil if they restrict no stream. An empty allow permits all that is not denied.
// Rules that exceed EntriesMax or BytesMax are replaced with shorter ones, which never allow more and never mention less.
func NewSubscriber(allow, deny []string) *Subscriber {
	if len(allow) == 0 || slices.Contains(allow, ">") {
		if len(deny) == 0 {
			return nil
		}
		allow = []string{">"}
	}

	s := &Subscriber{allow: allow, deny: deny}
	// The largest families of similar patterns go first, so that a single entry beside hundreds of devices keeps its exact meaning.
	for size := len(allow) + len(deny); size >= smallestFamily && !s.encode(); size /= 2 {
		s.widen(func(patterns []string) (kept, wider []string) { return mergeFamilies(patterns, size) })
	}
	for tokens := 3; !s.encode(); tokens-- { // at 0 tokens, only ">" is left
		s.widen(func(patterns []string) (kept, wider []string) { return truncate(patterns, tokens) })
	}
	return s
}

// smallestFamily keeps a few unrelated patterns, such as "orders.>" and "events.>", from being merged into one that mentions every stream.
const smallestFamily = 8

// widen replaces some patterns with wider ones. An allowed pattern that is replaced no longer allows anything.
func (s *Subscriber) widen(replace func(patterns []string) (kept, wider []string)) {
	all := func(patterns []string) []string {
		kept, wider := replace(distinct(patterns))
		return distinct(append(kept, wider...))
	}
	var wider []string
	s.allow, wider = replace(s.allow)
	s.merged, s.deny, s.coarse = all(append(s.merged, wider...)), all(s.deny), true
}

func distinct(patterns []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(patterns)))
}

// truncate replaces all that follows the first tokens of each pattern with ">".
func truncate(patterns []string, tokens int) (kept, wider []string) {
	for _, pattern := range patterns {
		all := subject.Tokenize(pattern)
		if len(all) <= tokens || all[tokens] == ">" {
			kept = append(kept, pattern)
		} else {
			wider = append(wider, strings.Join(append(all[:tokens], ">"), "."))
		}
	}
	return kept, wider
}

// encode sets s.text, and reports whether that is within the bounds.
func (s *Subscriber) encode() bool {
	var entries []string
	for i, patterns := range [...][]string{s.allow, s.merged, s.deny} {
		for _, pattern := range patterns {
			entries = append(entries, "+?-"[i:i+1]+pattern)
		}
	}
	if s.coarse {
		entries = append(entries, "~")
	}
	s.text = strings.Join(entries, " ")
	return len(entries) <= EntriesMax && len(s.text) <= BytesMax
}

// mergeFamilies replaces each family of at least size patterns with one wider pattern. The members of a family differ in only one token.
func mergeFamilies(patterns []string, size int) (kept, wider []string) {
	sizes := map[string]int{}
	for _, pattern := range patterns {
		for _, family := range familiesOf(pattern) {
			sizes[family]++
		}
	}

	for _, pattern := range patterns {
		families := familiesOf(pattern)
		if at := slices.IndexFunc(families, func(family string) bool { return sizes[family] >= size }); at >= 0 {
			wider = append(wider, families[at])
		} else {
			kept = append(kept, pattern)
		}
	}
	return kept, wider
}

// familiesOf returns a pattern once for each of its literal tokens, with a wildcard in the place of that token.
func familiesOf(pattern string) (families []string) {
	for lo := 0; lo < len(pattern); {
		hi := subject.TokenEnd(pattern, lo)
		if !subject.HasWildcard(pattern[lo:hi]) {
			families = append(families, pattern[:lo]+"*"+pattern[hi:])
		}
		lo = hi + 1
	}
	return families
}

var errNoSubscriber = errors.New("the rules are not a list of valid patterns within the bounds")

// ParseSubscriber reads a value of SubscriberField.
func ParseSubscriber(text string) (*Subscriber, error) {
	if len(text) > BytesMax || strings.Count(text, " ") >= EntriesMax {
		return nil, errNoSubscriber
	}

	s := &Subscriber{text: text}
	for entry := range strings.SplitSeq(text, " ") {
		switch {
		case entry == "~":
			s.coarse = true
		case len(entry) < 2 || !subject.Valid(entry[1:]):
			return nil, errNoSubscriber
		case entry[0] == '+':
			s.allow = append(s.allow, entry[1:])
		case entry[0] == '?':
			s.merged = append(s.merged, entry[1:])
		case entry[0] == '-':
			s.deny = append(s.deny, entry[1:])
		default:
			return nil, errNoSubscriber
		}
	}
	return s, nil
}

// String returns the value of SubscriberField.
func (s *Subscriber) String() string { return s.text }

// DeniesData reports whether a denied pattern concerns the messages of applications, rather than inboxes or the subjects of servers.
// s may be nil.
func (s *Subscriber) DeniesData() bool { return s != nil && slices.ContainsFunc(s.deny, isData) }

// ListsAllowed reports whether an allow list restricts the streams that it mentions. s may be nil.
func (s *Subscriber) ListsAllowed() bool { return s != nil && !s.allowsAll() }

// namesData is DeniesData for the entries of any kind.
func (s *Subscriber) namesData() bool {
	return s.DeniesData() || !s.allowsAll() && (slices.ContainsFunc(s.allow, isData) || slices.ContainsFunc(s.merged, isData))
}

func isData(pattern string) bool {
	if strings.HasPrefix(pattern, "$") {
		return strings.HasPrefix(pattern, "$KV.") || strings.HasPrefix(pattern, "$O.")
	}
	return !strings.HasPrefix(pattern, "_INBOX")
}

// allowsAll reports whether only the denied patterns restrict the user.
func (s *Subscriber) allowsAll() bool { return slices.Contains(s.allow, ">") }

// mentions reports whether any entry overlaps a part of a stream.
func (s *Subscriber) mentions(p part) bool {
	return slices.ContainsFunc(s.allow, p.overlaps) || slices.ContainsFunc(s.merged, p.overlaps) || slices.ContainsFunc(s.deny, p.overlaps)
}

func overlapsAny(pattern string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return subject.Overlaps(pattern, other) })
}
