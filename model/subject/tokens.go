package subject

import "strings"

// Tokens is a tokenized pattern, for comparing one pattern with many others.
type Tokens []string

// Tokenize returns the tokens of a pattern.
func Tokenize(pattern string) Tokens { return strings.Split(pattern, string(separator)) }

// Overlaps reports whether some literal matches both patterns, as the function Overlaps does.
func (t Tokens) Overlaps(pattern string) bool {
	at := 0
	for i, token := range t {
		if at > len(pattern) {
			return false
		}
		end := TokenEnd(pattern, at)
		other := pattern[at:end]
		switch {
		case token == string(anyTail) || other == string(anyTail):
			return true
		case token != other && token != string(anyToken) && other != string(anyToken):
			return false
		}
		at = end + 1
		if i == len(t)-1 {
			return at > len(pattern)
		}
	}
	return false
}
