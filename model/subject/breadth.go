package subject

import "strings"

// The shape of a pattern is the sequence of its wildcards and literal tokens, whatever the literals are. A subject matches at most one
// pattern of each shape. So the shapes bound the work of a lookup, while any number of patterns that differ in a literal count as one.

const (
	// ShapeLevelsMax bounds the different beginnings of shapes, and so the levels that a lookup visits.
	ShapeLevelsMax = 1 << 14
	// BreadthMax bounds the sum, over shapes, of the values of each shape's fullest pattern. It applies to the shapes of each length, and
	// to those that end in ">". A subject therefore matches at most twice as many values.
	BreadthMax = 1 << 18
)

// breadth tracks the shapes of a sublist.
type breadth struct {
	root   shape
	levels int
	// sums[n] is the sum that BreadthMax bounds for shapes of n tokens; sums[0] is that of shapes that end in ">".
	sums []int
}

// shape is a node of the trie of shapes.
type shape struct {
	parent   *shape
	children [3]*shape // by kindOf
	kind     int
	// atLeast[i] is the number of patterns with more than i values. None is 0, so the length is the count of the fullest pattern.
	atLeast []int32
}

func kindOf(token string) int {
	switch token {
	case "*":
		return 1
	case ">":
		return 2
	}
	return 0
}

// sum returns the element of sums to which a pattern belongs.
func (b *breadth) sum(pattern string) *int {
	n := 0
	if pattern != ">" && !strings.HasSuffix(pattern, ".>") {
		n = TokenCount(pattern)
	}
	for len(b.sums) <= n {
		b.sums = append(b.sums, 0)
	}
	return &b.sums[n]
}

// find returns the shape of a pattern and creates it if necessary.
func (b *breadth) find(pattern string) *shape {
	at := &b.root
	for token := range strings.SplitSeq(pattern, ".") {
		kind := kindOf(token)
		if at.children[kind] == nil {
			at.children[kind] = &shape{parent: at, kind: kind}
			b.levels++
		}
		at = at.children[kind]
	}
	return at
}

// add counts another value of a pattern that had others.
func (b *breadth) add(pattern string, others int) {
	at := b.find(pattern)
	if others == len(at.atLeast) {
		at.atLeast = append(at.atLeast, 0)
		*b.sum(pattern)++
	}
	at.atLeast[others]++
}

// remove undoes add.
func (b *breadth) remove(pattern string, others int) {
	at := b.find(pattern)
	if at.atLeast[others]--; at.atLeast[others] == 0 {
		at.atLeast = at.atLeast[:others]
		*b.sum(pattern)--
		b.prune(at)
	}
}

func (b *breadth) prune(at *shape) {
	for ; at.parent != nil && len(at.atLeast) == 0 && at.children == [3]*shape{}; at = at.parent {
		at.parent.children[at.kind] = nil
		b.levels--
	}
}

// Count makes the sublist, which must be empty, track the values that counts selects for Fits. Its answer for a value must not change.
func (s *Sublist[V]) Count(counts func(V) bool) {
	s.trie.counts = func(value any) bool { return counts(value.(V)) }
}

// Fits reports whether another counted value of a valid pattern would stay within ShapeLevelsMax and BreadthMax.
func (s *Sublist[V]) Fits(pattern string) bool { return s.trie.fits(pattern) }

func (t *trie) fits(pattern string) bool {
	b := &t.breadth
	if t.count < BreadthMax && b.levels+len(pattern) <= ShapeLevelsMax {
		return true
	}
	others := 0
	if at := t.find(pattern); at != nil {
		others = at.counted
	}
	at := b.find(pattern)
	defer b.prune(at)
	return b.levels <= ShapeLevelsMax && (others < len(at.atLeast) || *b.sum(pattern) < BreadthMax)
}
