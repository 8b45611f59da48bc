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
//
// The caller repeats two steps until the list is short enough: widening.extend chooses one more token, and
// widening.apply rewrites each filter. As a last resort, every filter becomes ">".
//
// A widened filter is not removed when its originals are, because it has no reference count. It stays until the caller
// builds a new list.

// column names the token at one index in all patterns of one shape. Patterns have the same shape if they agree in their
// first token, in their number of tokens, and in whether they end in ">". In the example above, the column is
// {first: "devices", index: 1, tokenCount: 3}, which does not affect "devices.all".
type column struct {
	// first is the first token of the patterns. It is empty in a column with index 0, which spans all first tokens.
	first             string
	index, tokenCount int
	// openEnded is set if the patterns end in ">".
	openEnded bool
}

// columnOf returns the column of a token, and reports whether that may become a wildcard.
func columnOf(tokens []string, index int) (_ column, mayWiden bool) {
	c := column{index: index, tokenCount: len(tokens), openEnded: tokens[len(tokens)-1] == ">"}
	if index > 0 {
		c.first = tokens[0]
	}
	// In MQTT, a wildcard in the first place matches no topic that begins with "$", so widening would lose those
	// topics.
	hiddenFromWildcards := index == 0 && tokens[0][0] == '$'
	return c, tokens[index] != ">" && !hiddenFromWildcards
}

// columnsMax bounds the columns of a widening, because each costs a pass over all patterns.
const columnsMax = 256

// widening says which tokens are replaced by wildcards. The zero value replaces none.
type widening struct {
	columns map[column]bool
	// matchesEverything is set once no further column can be widened, or the number of columns has reached
	// columnsMax. Every pattern then becomes ">".
	matchesEverything bool
}

// apply returns a pattern with wildcards in the widened columns. isWidened reports whether the pattern has any such
// column, so that the result may stand for other patterns too.
func (w *widening) apply(pattern string) (_ string, isWidened bool) {
	if w.matchesEverything {
		return ">", true
	}
	if len(w.columns) == 0 {
		return pattern, false
	}

	// The first token is part of the name of the other columns, so widening it puts the pattern into new columns.
	// Suppose that extend has chosen {first: "a", index: 1}, then {index: 0}, and then {first: "*", index: 2}. The
	// three steps turn a.b.c into a.*.c, then into *.*.c, and then into *.*.*.
	tokens := strings.Split(pattern, ".")
	underOwnFirst := w.widenRange(tokens, 1, len(tokens))
	first := w.widenRange(tokens, 0, 1)
	underWildcard := w.widenRange(tokens, 1, len(tokens))
	return strings.Join(tokens, "."), underOwnFirst || first || underWildcard
}

// widenRange puts a wildcard in the place of each of tokens[from:to] that is in a widened column, and reports whether
// there was such a token.
func (w *widening) widenRange(tokens []string, from, to int) (isWidened bool) {
	for index := from; index < to; index++ {
		if c, mayWiden := columnOf(tokens, index); mayWiden && w.columns[c] {
			tokens[index], isWidened = "*", true
		}
	}
	return isWidened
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
	distinct map[string]bool
	bytes    int
}

// exceeds reports whether widening this column would save more than widening the other.
func (v *variety) exceeds(other *variety) bool {
	return cmp.Or(cmp.Compare(len(v.distinct), len(other.distinct)), cmp.Compare(v.bytes, other.bytes)) > 0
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
				varieties[c] = &variety{distinct: map[string]bool{}}
			}
			v := varieties[c]
			v.distinct[token] = true
			v.bytes += len(token)
			if v.exceeds(bestVariety) {
				best, bestVariety, found = c, v, true
			}
		}
	}
	return best, found
}
