package crossing

import (
	"cmp"
	"strings"
)

// A hub may have a filter for each of a million devices. No leaf node can be told them all, so beyond a bound the most varied token of the
// filters becomes a wildcard, and the other end sends a little more than is wanted. "devices.17.command" and "devices.18.command" become
// "devices.*.command", which still keeps the readings of all devices off the link.
//
// Nothing counts the filters that a widened filter stands for, so it stays until Filters.Reset.

// column names the token at one index in all patterns of one shape. A shape is a first token and a number of tokens. In the example above,
// the column is {first: "devices", index: 1, tokens: 3}. A pattern of another shape, such as "devices.all", is not affected by it.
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
	// total is set once no further column can be widened, or columnsMax are. Every pattern then becomes ">".
	total bool
}

// apply returns a pattern with wildcards in the widened columns. isMerged reports whether other patterns may have the same result.
func (w *widening) apply(pattern string) (_ string, isMerged bool) {
	if w.total {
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
	// The first token is a part of the other columns, so those are looked up before and after it has become a wildcard.
	for index := len(tokens) - 1; index >= 0; index-- {
		widen(index)
	}
	for index := 1; index < len(tokens); index++ {
		widen(index)
	}
	return strings.Join(tokens, "."), isMerged
}

// extend widens one more column, given the present patterns, which are results of apply. It chooses the column with the most distinct tokens,
// because that merges the most patterns. A tie goes to the column with more bytes, and then to the earlier one.
func (w *widening) extend(patterns []string) {
	type variety struct {
		tokens map[string]bool
		bytes  int
	}
	varieties := map[column]*variety{}
	// widest is the best column so far, and most is its variety.
	var widest column
	most := variety{}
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
			v.tokens[token], v.bytes = true, v.bytes+len(token)
			isMoreVaried := cmp.Or(cmp.Compare(len(v.tokens), len(most.tokens)), cmp.Compare(v.bytes, most.bytes)) > 0
			if isMoreVaried || c == widest {
				widest, most = c, *v
			}
		}
	}

	foundNone := most.bytes == 0
	w.total = foundNone || len(w.columns) == columnsMax
	if w.total {
		return
	}
	if w.columns == nil {
		w.columns = map[column]bool{}
	}
	w.columns[widest] = true
}
