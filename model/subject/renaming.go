package subject

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Renaming translates in both directions between two patterns with the same wildcards, possibly reordered. An account uses it to import a
// remote subject ("there") under a local name ("here"). It is immutable and safe for concurrent use.
type Renaming struct {
	there, here side
}

// side is one of the patterns.
type side struct {
	pattern string
	tokens  []string
	// from maps each "*" to the index of its token on the other side. It is -1 for other tokens.
	from []int
}

var errRenaming = errors.New("both subjects need the same wildcards, each once")

// NewRenaming returns the translation between the remote pattern there and the local pattern here. here may repeat the wildcards as "*" in
// the same order, or refer to them by number as $1 or {{wildcard(1)}}. If there is a literal, a "*" in here stands for any token on the
// way there, and for itself on the way here.
func NewRenaming(there, here string) (*Renaming, error) {
	r := &Renaming{there: newSide(there), here: newSide(here)}
	var wildcards []int
	for i, token := range r.there.tokens {
		if token == "*" {
			wildcards = append(wildcards, i)
		}
	}
	next := 0
	for i, token := range r.here.tokens {
		number, named := wildcardNumber(token)
		switch {
		case named:
		case token == "*" && HasWildcard(there):
			next++
			number = next
		default:
			continue
		}
		if number < 1 || number > len(wildcards) || r.there.from[wildcards[number-1]] >= 0 {
			return nil, errRenaming
		}
		r.here.tokens[i] = "*"
		r.here.from[i], r.there.from[wildcards[number-1]] = wildcards[number-1], i
	}
	r.here.pattern = strings.Join(r.here.tokens, ".")
	if !Valid(r.there.pattern) || !Valid(r.here.pattern) {
		return nil, errBadSubject
	}
	missing := func(i int) bool { return r.there.from[i] < 0 }
	if slices.ContainsFunc(wildcards, missing) || r.there.hasTail() != r.here.hasTail() {
		return nil, errRenaming
	}
	return r, nil
}

func newSide(pattern string) side {
	s := side{pattern: pattern, tokens: strings.Split(pattern, ".")}
	s.from = make([]int, len(s.tokens))
	for i := range s.from {
		s.from[i] = -1
	}
	return s
}

func (s *side) hasTail() bool { return s.tokens[len(s.tokens)-1] == ">" }

// wildcardNumber reads $1 and {{wildcard(1)}}.
func wildcardNumber(token string) (number int, named bool) {
	text := strings.TrimPrefix(token, "$")
	if body, isCall := callBody(token); isCall {
		f, args := cutFunction(body)
		if f != wildcard || len(args) != 1 {
			return 0, false
		}
		text = strings.TrimSpace(args[0])
	} else if text == token {
		return 0, false
	}
	number, err := strconv.Atoi(text)
	return number, err == nil
}

// Here returns the local pattern, with numbered wildcards replaced by "*".
func (r *Renaming) Here() string { return r.here.pattern }

// There returns the remote pattern.
func (r *Renaming) There() string { return r.there.pattern }

// AppendHere appends the local name of a subject or pattern, which must be a subset of There.
func (r *Renaming) AppendHere(dst, subject []byte) []byte {
	return translate(dst, subject, &r.there, &r.here)
}

// AppendThere appends the remote name of a subject or pattern, which must be a subset of Here.
func (r *Renaming) AppendThere(dst, subject []byte) []byte {
	return translate(dst, subject, &r.here, &r.there)
}

// translate rescans the subject for each wildcard, as there are few.
func translate(dst, subject []byte, from, to *side) []byte {
	for i, token := range to.tokens {
		if i > 0 {
			dst = append(dst, separator)
		}
		switch {
		case to.from[i] >= 0:
			dst = append(dst, Token(subject, to.from[i])...)
		case token == ">":
			lo := 0
			for range len(from.tokens) - 1 {
				lo = TokenEnd(subject, lo) + 1
			}
			dst = append(dst, subject[min(lo, len(subject)):]...)
		default:
			dst = append(dst, token...)
		}
	}
	return dst
}

// Intersection returns the pattern of the literals that match both patterns, and false when there are none.
func Intersection(a, b string) (string, bool) {
	if !Overlaps(a, b) {
		return "", false
	}
	if Subset(a, b) {
		return a, true
	}
	if Subset(b, a) {
		return b, true
	}
	var both []byte
	for i, j := 0, 0; i <= len(a) && j <= len(b); {
		iEnd, jEnd := TokenEnd(a, i), TokenEnd(b, j)
		switch {
		case isToken(a, i, iEnd, anyTail):
			return string(append(both, b[j:]...)), true
		case isToken(b, j, jEnd, anyTail):
			return string(append(both, a[i:]...)), true
		case isToken(a, i, iEnd, anyToken):
			both = append(both, b[j:jEnd]...)
		default:
			both = append(both, a[i:iEnd]...)
		}
		both = append(both, separator)
		i, j = iEnd+1, jEnd+1
	}
	return string(both[:len(both)-1]), true
}
