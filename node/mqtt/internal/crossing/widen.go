package crossing

import (
	"cmp"
	"strings"
)

// A hub may have a filter for each of a million devices. No leaf node can be told them all, so beyond a bound the most varied token of the
// filters becomes a wildcard, and the other end sends a little more than is wanted. "devices.17.command" and "devices.18.command" become
// "devices.*.command", which still keeps the readings of all devices off the link.
//
// A widened filter is withdrawn only by Filters.Reset, because nothing counts what it stands for.

// column is one token of all patterns that have the same shape. Other patterns, such as "devices.all", keep their tokens.
type column struct {
	// first is the first token of those patterns, unless that is the column itself.
	first         string
	index, tokens int
	// open is set if the patterns end in ">".
	open bool
}

// columnOf returns the column of a token, and reports whether that may become a wildcard.
func columnOf(tokens []string, index int) (_ column, mayWiden bool) {
	c := column{index: index, tokens: len(tokens), open: tokens[len(tokens)-1] == ">"}
	if index > 0 {
		c.first = tokens[0]
	}
	hiddenFromWildcards := index == 0 && tokens[0][0] == '$'
	return c, tokens[index] != ">" && !hiddenFromWildcards
}

// widening says which tokens are replaced by wildcards. The zero value replaces none.
type widening struct {
	columns map[column]bool
	// total is set once no column is left. All patterns are then ">".
	total bool
}

// apply returns the pattern that stands for another, and whether it may stand for several.
func (w *widening) apply(pattern string) (_ string, shared bool) {
	if w.total {
		return ">", true
	}
	if len(w.columns) == 0 {
		return pattern, false
	}

	tokens := strings.Split(pattern, ".")
	widen := func(index int) {
		if c, mayWiden := columnOf(tokens, index); mayWiden && w.columns[c] {
			tokens[index], shared = "*", true
		}
	}
	// The first token is a part of the other columns, so those are looked up before and after it has become a wildcard.
	for index := len(tokens) - 1; index >= 0; index-- {
		widen(index)
	}
	for index := 1; index < len(tokens); index++ {
		widen(index)
	}
	return strings.Join(tokens, "."), shared
}

// extend adds the column that has the most different tokens among some results of apply, or else the longest tokens. The first such column in
// the order of the patterns wins.
func (w *widening) extend(patterns []string) {
	type variety struct {
		tokens map[string]bool
		bytes  int
	}
	varieties := map[column]*variety{}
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
			if cmp.Or(cmp.Compare(len(v.tokens), len(most.tokens)), cmp.Compare(v.bytes, most.bytes)) > 0 || c == widest {
				widest, most = c, *v
			}
		}
	}

	// Each column costs a pass over all patterns, so their number is bounded too.
	if w.total = most.bytes == 0 || len(w.columns) == columnsMax; w.total {
		return
	}
	if w.columns == nil {
		w.columns = map[column]bool{}
	}
	w.columns[widest] = true
}

// columnsMax bounds the columns of a widening.
const columnsMax = 256
