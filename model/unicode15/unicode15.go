// Package unicode15 converts text by the tables of Unicode 15, as Go 1.26 does.
//
// Later versions of Go know more characters, so strings.ToLower and strconv.Quote return other results there. Servers must agree however
// they were built, so this package treats the newer characters as unassigned.
package unicode15

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

func assigned(r rune) bool {
	return r < utf8.RuneSelf || unicode.Is(rangetable.Assigned("15.0.0"), r)
}

// ToLower is like strings.ToLower.
func ToLower(s string) string {
	return strings.Map(func(r rune) rune {
		if lower := unicode.ToLower(r); assigned(r) && assigned(lower) {
			return lower
		}
		return r
	}, s)
}

// Quote is like strconv.Quote.
func Quote(s string) string {
	var quoted strings.Builder
	for _, r := range strconv.Quote(s) {
		if assigned(r) {
			quoted.WriteRune(r)
		} else {
			quoted.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return quoted.String()
}
