package readrules

import (
	"slices"
	"strings"

	"weir/model/consumer"
	"weir/model/subject"
)

// summary is a form of subscribe rules that fits into EntriesMax and BytesMax. It never allows more than the rules, and never mentions
// less. A leader goes by it only where the whole rules do not reach it: in a domain that runs release 0.13.0, and
// beyond a link whose max_payload they exceed.
//
// For example, the entries "orders.>" and "devices.1.state" to "devices.300.state" become "+orders.> ?devices.*.state ~".
type summary struct {
	allow, deny []string
	// merged stands for allowed patterns that did not fit. It mentions all that they mention, and allows nothing.
	merged []string
	// coarse is set if any patterns, allowed or denied, were merged into wider ones.
	coarse bool
	// note is the clientNote, or "". It is never shortened.
	note string
}

// closedSummary stands for any rules, since it allows nothing and mentions everything.
const closedSummary = "?> -> ~"

// entries returns the entries of the header field.
func (s *summary) entries() []string {
	entries := slices.Concat(marked("+", s.allow), marked("?", s.merged), marked("-", s.deny))
	if s.note != "" {
		entries = append(entries, s.note)
	}
	if s.coarse {
		entries = append(entries, "~")
	}
	return entries
}

// shortened returns a summary that is within the bounds.
func (s summary) shortened(scale consumer.Scale) summary {
	// The shortest summary, "+> ?> -> ~", must fit at any scale. Rules with a note have no "+>".
	entriesMax, bytesMax := max(scale.Of(EntriesMax), 4), max(scale.Of(BytesMax), 16+len(s.note))
	fits := func() bool {
		entries := s.entries()
		return len(entries) <= entriesMax && len(strings.Join(entries, " ")) <= bytesMax
	}

	// The largest families of similar patterns go first, so that a single entry beside hundreds of devices keeps its exact meaning.
	for size := len(s.allow) + len(s.deny); size >= smallestFamily && !fits(); size /= 2 {
		s.widen(func(patterns []string) (kept, wider []string) { return mergeFamilies(patterns, size) })
	}
	for tokens := 3; !fits(); tokens-- { // at 0 tokens, only ">" is left
		s.widen(func(patterns []string) (kept, wider []string) { return truncate(patterns, tokens) })
	}
	return s
}

// smallestFamily keeps a few unrelated patterns, such as "orders.>" and "events.>", from being merged into one that mentions every stream.
const smallestFamily = 8

// widen replaces some patterns with wider ones. An allowed pattern that is replaced no longer allows anything.
func (s *summary) widen(replace func(patterns []string) (kept, wider []string)) {
	all := func(patterns []string) []string {
		kept, wider := replace(distinct(patterns))
		return distinct(append(kept, wider...))
	}
	var wider []string
	s.allow, wider = replace(s.allow)
	s.merged, s.deny, s.coarse = all(append(s.merged, wider...)), all(s.deny), true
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
