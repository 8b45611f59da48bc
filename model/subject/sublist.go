package subject

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"weir/spec/assert"
)

// Sublist maps patterns to values and finds the values of all patterns that match a published subject. It is a trie of
// tokens, so a lookup costs one map access per token for each partial match. The zero value is not usable; see
// NewSublist. A Sublist is not safe for concurrent use, Match included, as it reuses scratch space; MatchWith is, as long as nothing is
// inserted or removed.
type Sublist[V comparable] struct {
	root    *level[V]
	count   int
	version uint64
	scratch Scratch[V]
	// counts selects the values that breadth tracks; nil for none.
	counts  func(V) bool
	breadth breadth
}

// Scratch is reusable working memory for lookups. The zero value is ready to use.
type Scratch[V comparable] struct {
	// frontier and next are the partial matches of the tokens read so far.
	frontier, next []*level[V]
}

// level is a node of the trie. values belong to the pattern that ends here.
type level[V comparable] struct {
	parent *level[V]
	// token leads from the parent to this level.
	token string
	// only is the sole literal child. It moves to literals when a second one is added, so that long chains need no map per token.
	only     *level[V]
	literals map[string]*level[V]
	// star and tail are the children for "*" and ">".
	star, tail *level[V]
	values     values[V]
	// counted is the number of values that Sublist.counts selects.
	counted int
}

// NewSublist returns an empty sublist.
func NewSublist[V comparable]() *Sublist[V] {
	return &Sublist[V]{root: &level[V]{}}
}

// Len returns the number of pairs of a pattern and a value.
func (s *Sublist[V]) Len() int { return s.count }

// Version changes with each Insert and each Remove that took effect. Caches of results compare it.
func (s *Sublist[V]) Version() uint64 { return s.version }

// Insert adds the value to the pattern, which has to be Valid. The same pair may be inserted repeatedly and then counts
// as often.
func (s *Sublist[V]) Insert(pattern string, value V) {
	assert.True(Valid(pattern), "pattern of a sublist is valid", uint64(len(pattern)))
	at := s.root
	for lo := 0; lo <= len(pattern); {
		hi := TokenEnd(pattern, lo)
		at = at.grow(pattern[lo:hi])
		lo = hi + 1
	}
	at.values.add(value)
	if s.counts != nil && s.counts(value) {
		s.breadth.add(pattern, at.counted)
		at.counted++
	}
	s.count++
	s.version++
}

// find returns the level of a pattern, or nil.
func (s *Sublist[V]) find(pattern string) *level[V] {
	at := s.root
	for lo := 0; at != nil && lo <= len(pattern); {
		hi := TokenEnd(pattern, lo)
		at = at.child(pattern[lo:hi])
		lo = hi + 1
	}
	return at
}

// Remove deletes one occurrence of the pair and reports whether there was one. The order of the remaining values is preserved.
func (s *Sublist[V]) Remove(pattern string, value V) bool {
	at := s.find(pattern)
	if at == nil || !at.values.remove(value) {
		return false
	}
	if s.counts != nil && s.counts(value) {
		at.counted--
		s.breadth.remove(pattern, at.counted)
	}
	s.count--
	s.version++
	at.prune()
	assert.True(s.count >= 0, "sublist count >= 0")
	return true
}

// Match appends to dst the values of all patterns that match the subject, in an order that depends only on the patterns
// and on the order of insertion. A subject with an empty token matches nothing. Match allocates only when dst or the
// scratch space has to grow.
func (s *Sublist[V]) Match(subject []byte, dst []V) []V {
	dst, _ = s.MatchScope(subject, dst, math.MaxInt)
	return dst
}

// Scope describes the other subjects that have the same matches as a given one.
type Scope struct {
	// Family is set if the last token makes no difference, as is typical of inboxes.
	Family bool
	// Stem, if not 0, is the length of a prefix after which no token makes a difference, as is typical of acks. See Extends.
	Stem int
	// Forks counts the levels that wildcards have made the lookup visit in addition.
	Forks int
	// Partial is set if the lookup stopped at its limit. Family and Stem are not set then.
	Partial bool
}

// Extends reports whether the subject consists of stem, which ends with a dot, and one or more tokens, none of them empty.
func Extends(subject, stem []byte) bool {
	return bytes.HasPrefix(subject, stem) && subject[len(subject)-1] != '.' && !bytes.Contains(subject[len(stem)-1:], []byte(".."))
}

// MatchScope is like Match, and also returns the scope of the result. It stops once the values in dst and the forks exceed limit.
func (s *Sublist[V]) MatchScope(subject []byte, dst []V, limit int) (values []V, scope Scope) {
	return s.MatchWith(&s.scratch, subject, dst, limit)
}

// MatchWith is MatchScope with scratch space of the caller. It only reads the sublist.
func (s *Sublist[V]) MatchWith(scratch *Scratch[V], subject []byte, dst []V, limit int) (values []V, scope Scope) {
	if len(subject) == 0 || hasEmptyToken(subject, 0) {
		return dst, Scope{}
	}
	scope.Family = true
	frontier, next := append(scratch.frontier[:0], s.root), scratch.next[:0]
	for lo := 0; lo <= len(subject); {
		if len(frontier) == 0 {
			scope.Stem = lo
			break
		}
		if scope.Forks += len(frontier) - 1; len(dst)+scope.Forks > limit {
			break
		}
		hi := TokenEnd(subject, lo)
		token := subject[lo:hi]
		last := hi == len(subject)
		for _, at := range frontier {
			if at.tail != nil {
				dst = at.tail.values.appendTo(dst, limit)
			}
			var literal *level[V]
			if at.only != nil || at.literals != nil {
				literal = at.literal(token)
				scope.Family = scope.Family && !last
			}
			for _, child := range [2]*level[V]{at.star, literal} {
				if child == nil {
					continue
				}
				if last {
					dst = child.values.appendTo(dst, limit)
					continue
				}
				next = append(next, child)
			}
		}
		frontier, next = next, frontier[:0]
		lo = hi + 1
	}
	scratch.frontier, scratch.next = frontier[:0], next[:0]
	if len(dst)+scope.Forks > limit {
		return dst, Scope{Forks: scope.Forks, Partial: true}
	}
	return dst, scope
}

// HasMatch reports whether any pattern matches the subject.
func (s *Sublist[V]) HasMatch(subject []byte) bool {
	var room [8]V
	return len(s.Match(subject, room[:0])) > 0
}

func (at *level[V]) child(token string) *level[V] {
	switch token {
	case "*":
		return at.star
	case ">":
		return at.tail
	default:
		return at.literal([]byte(token))
	}
}

// literal returns the child for a literal token, or nil.
func (at *level[V]) literal(token []byte) *level[V] {
	if at.only != nil && at.only.token == string(token) {
		return at.only
	}
	return at.literals[string(token)]
}

// grow returns the child for a token, creating it if necessary.
func (at *level[V]) grow(token string) *level[V] {
	if child := at.child(token); child != nil {
		return child
	}
	// The token is cloned so that a long pattern is not kept alive by one of its tokens.
	child := &level[V]{parent: at, token: string([]byte(token))}
	switch token {
	case "*":
		at.star = child
	case ">":
		at.tail = child
	default:
		at.addLiteral(child)
	}
	return child
}

func (at *level[V]) addLiteral(child *level[V]) {
	if at.only == nil && at.literals == nil {
		at.only = child
		return
	}
	if at.literals == nil {
		at.literals = map[string]*level[V]{at.only.token: at.only}
		at.only = nil
	}
	at.literals[child.token] = child
}

// prune removes the level and its ancestors as long as they are empty.
func (at *level[V]) prune() {
	for at.parent != nil && at.values.len() == 0 && at.only == nil && at.literals == nil && at.star == nil && at.tail == nil {
		parent := at.parent
		switch at.token {
		case "*":
			parent.star = nil
		case ">":
			parent.tail = nil
		default:
			parent.dropLiteral(at)
		}
		at = parent
	}
}

func (at *level[V]) dropLiteral(child *level[V]) {
	if at.only == child {
		at.only = nil
		return
	}
	if delete(at.literals, child.token); len(at.literals) == 0 {
		at.literals = nil
	}
}

// AppendOverlapping appends the values of all patterns that have a subject in common with a valid pattern, in no order. It also returns
// the number of levels that it has visited.
func (s *Sublist[V]) AppendOverlapping(dst []V, pattern []byte) (_ []V, visited int) {
	dst = s.root.appendOverlapping(dst, pattern, &visited)
	return dst, visited
}

// appendOverlapping is AppendOverlapping for the part of a pattern that follows this level, which may be nil.
func (at *level[V]) appendOverlapping(dst []V, pattern []byte, visited *int) []V {
	if at == nil {
		return dst
	}
	*visited++
	token, next, _ := bytes.Cut(pattern, []byte{separator})
	if len(token) == 0 {
		return at.values.appendTo(dst, math.MaxInt)
	}
	if at.tail != nil {
		dst = at.tail.values.appendTo(dst, math.MaxInt)
	}
	descend := func(child *level[V]) {
		dst = child.appendOverlapping(dst, next, visited)
		if string(token) == ">" { // it may stand for further tokens, too
			dst = child.appendOverlapping(dst, token, visited)
		}
	}
	descend(at.star)
	if !HasWildcard(token) {
		descend(at.literal(token))
		return dst
	}
	descend(at.only)
	for _, child := range at.literals { // order-free: the contract says so
		descend(child)
	}
	return dst
}

// All returns every value, in an order that depends only on the patterns and the order of insertion.
func (s *Sublist[V]) All() []V {
	all := make([]V, 0, s.count)
	for stack := []*level[V]{s.root}; len(stack) > 0; {
		l := stack[len(stack)-1]
		if stack = stack[:len(stack)-1]; l == nil {
			continue
		}
		all, stack = l.values.appendTo(all, math.MaxInt), append(stack, l.only, l.star, l.tail)
		for _, token := range slices.Sorted(maps.Keys(l.literals)) {
			stack = append(stack, l.literals[token])
		}
	}
	return all
}
