package crossing

import (
	"cmp"
	"strings"
)

// This file shortens a list of subject filters that is too long to send over a leaf connection.
//
// A hub tells each site which subjects it wants, and may have a filter for each of a million devices. So beyond a
// bound, the token in which the filters differ most becomes a wildcard, and equal filters merge:
//
//	devices.17.command
//	devices.18.command    -->    devices.*.command
//	devices.19.command
//	devices.all           -->    devices.all
//
// The site then sends a little more than is wanted, but never less, and "devices.17.reading" still stays off the link.
// If the list is still too long, another token is widened, and as a last resort everything becomes ">".
//
// Nothing counts the filters that a widened filter stands for, so it stays until OutgoingFilters.Reset.

// column names the token at one index in all patterns of one shape. A shape is a first token and a number of tokens. In
// the example above, the column is {first: "devices", index: 1, tokens: 3}. A pattern of another shape, such as
// "devices.all", is not affected by it.
type column struct {
	// first is the first token of those patterns. It is empty if index is 0.
	first         string
	index, tokens int
	// openEnded is set if the patterns end in ">".
	openEnded bool
}

// columnOf returns the column of a token, and reports whether that may become a wildcard.
func columnOf(tokens []string, index int) (_ column, mayWiden bool) {
	c := column{index: index, tokens: len(tokens), openEnded: tokens[len(tokens)-1] == ">"}
	if index > 0 {
		c.first = tokens[0]
	}
	// In MQTT, a wildcard in the first place matches no topic that begins with "$".
	hiddenFromWildcards := index == 0 && tokens[0][0] == '$'
	return c, tokens[index] != ">" && !hiddenFromWildcards
}

// columnsMax bounds the columns of a widening, because each costs a pass over all patterns.
const columnsMax = 256

// widening says which tokens are replaced by wildcards. The zero value replaces none.
type widening struct {
	columns map[column]bool
	// matchesEverything is set once no further column can be widened, or columnsMax are. Every pattern then becomes
	// ">".
	matchesEverything bool
}

// apply returns a pattern with wildcards in the widened columns. isMerged reports whether other patterns may have the
// same result.
func (w *widening) apply(pattern string) (_ string, isMerged bool) {
	if w.matchesEverything {
		return ">", true
	}
	if len(w.columns) == 0 {
		return pattern, false
	}

	tokens := strings.Split(pattern, ".")
	widen := func(index int) {
		if c, mayWiden := columnOf(tokens, index); mayWiden && w.columns[c] {
			tokens[index], isMerged = "*", true
		}
	}
	// A column is named by the first token of its patterns, and that token may itself be widened. A column may have
	// been chosen before that, as "devices", or afterwards, as "*". So the first loop works from the back and ends with
	// the first token, and the second loop tries the others again.
	for index := len(tokens) - 1; index >= 0; index-- {
		widen(index)
	}
	for index := 1; index < len(tokens); index++ {
		widen(index)
	}
	return strings.Join(tokens, "."), isMerged
}

// extend widens one more column. patterns are the present ones, to which the widening so far has been applied.
func (w *widening) extend(patterns []string) {
	c, found := mostVariedColumn(patterns)
	w.matchesEverything = !found || len(w.columns) == columnsMax
	if w.matchesEverything {
		return
	}
	if w.columns == nil {
		w.columns = map[column]bool{}
	}
	w.columns[c] = true
}

// variety describes the tokens in one column: the distinct ones, and the total length of all.
type variety struct {
	tokens map[string]bool
	bytes  int
}

// exceeds reports whether widening this column would save more than widening the other.
func (v *variety) exceeds(other *variety) bool {
	return cmp.Or(cmp.Compare(len(v.tokens), len(other.tokens)), cmp.Compare(v.bytes, other.bytes)) > 0
}

// mostVariedColumn returns the column with the most distinct tokens, because widening that one merges the most
// patterns. A tie goes to the column with more bytes, and then to the one that got there first. found is false if no
// column can be widened.
func mostVariedColumn(patterns []string) (best column, found bool) {
	varieties := map[column]*variety{}
	bestVariety := &variety{}
	for _, pattern := range patterns {
		tokens := strings.Split(pattern, ".")
		for index, token := range tokens {
			c, mayWiden := columnOf(tokens, index)
			if !mayWiden || token == "*" {
				continue
			}
			if varieties[c] == nil {
				varieties[c] = &variety{tokens: map[string]bool{}}
			}
			v := varieties[c]
			v.tokens[token] = true
			v.bytes += len(token)
			if v.exceeds(bestVariety) {
				best, bestVariety = c, v
			}
		}
	}
	return best, bestVariety.bytes > 0
}
