package retained

import (
	"math"
	"slices"
	"strings"

	"weir/model/subject"
)

// The retained topics are sorted, which does not help a filter such as site/+/alarm: a walk has to look at every site, although few have
// an alarm. So the topics are also indexed by single levels. A search walks the sorted topics until it has passed more of them in vain than
// the index has candidates, and takes the rest from the index.
//
// Most accounts never need that index. A level is therefore indexed only once walks have been in vain, and a part at a time, in proportion
// to them. How much is indexed differs between replicas, and changes no result.

const (
	// indexedLevels is the number of leading levels that can have an index. It bounds the memory for each topic.
	indexedLevels = 8
	// depthLevel stands for the number of levels of a topic, which is indexed like one more level.
	depthLevel = indexedLevels
	// OrdinaryMisses is the number of topics that a walk may pass in vain without extending an index.
	OrdinaryMisses = 64
)

// levelIndex lists the slots of the retained messages by the hash of one level of their topics.
type levelIndex struct {
	chains map[uint32]chain
	// neighbours has the slots before and after each slot in its chain.
	neighbours []neighbourPair
	// covered is the number of leading slots that are indexed, or math.MaxInt once all are.
	covered int
}

// chain is a list, in both directions, of count slots. The last slot is its own successor, and the predecessor of the first has no meaning.
type chain struct{ first, count uint32 }

type neighbourPair struct{ previous, next uint32 }

// patternHash is levelHash for a pattern, whose depth is open if it ends in ">". In a topic, that token is an ordinary last level.
func patternHash(pattern string, level int) (hash uint32, ok bool) {
	if level == depthLevel && (pattern == ">" || strings.HasSuffix(pattern, ".>")) {
		return 0, false
	}
	return levelHash(pattern, level)
}

// levelHash returns the hash of a level of a topic. ok is false if there is no such level, or if it is a wildcard, which no literal level
// of a pattern matches.
func levelHash(text string, level int) (hash uint32, ok bool) {
	if level == depthLevel {
		return uint32(strings.Count(text, ".")), true
	}
	for range level {
		if _, text, ok = strings.Cut(text, "."); !ok {
			return 0, false
		}
	}
	token, _, _ := strings.Cut(text, ".")

	// This is FNV-1a. A collision only adds candidates.
	hash = 2166136261
	for i := range len(token) {
		hash = (hash ^ uint32(token[i])) * 16777619
	}
	return hash, token != "*" && token != ">"
}

func (x *levelIndex) add(r *Value, level int) {
	hash, ok := levelHash(r.Subject, level)
	if !ok {
		return
	}
	if missing := r.slot + 1 - len(x.neighbours); missing > 0 {
		x.neighbours = append(x.neighbours, make([]neighbourPair, missing)...)
	}
	c, slot := x.chains[hash], uint32(r.slot)
	x.neighbours[slot] = neighbourPair{previous: slot, next: slot}
	if c.count > 0 {
		x.neighbours[slot].next = c.first
		x.neighbours[c.first].previous = slot
	}
	x.chains[hash] = chain{first: slot, count: c.count + 1}
}

func (x *levelIndex) remove(r *Value, level int) {
	hash, ok := levelHash(r.Subject, level)
	if !ok {
		return
	}
	c, slot, around := x.chains[hash], uint32(r.slot), x.neighbours[r.slot]
	c.count--
	switch {
	case c.count == 0:
		delete(x.chains, hash)
		return
	case c.first == slot:
		c.first = around.next
	case around.next == slot:
		x.neighbours[around.previous].next = around.previous
	default:
		x.neighbours[around.previous].next = around.next
		x.neighbours[around.next].previous = around.previous
	}
	x.chains[hash] = c
}

// levelIndexes has the index of each level, or nil.
type levelIndexes [indexedLevels + 1]*levelIndex

func (xs *levelIndexes) add(r *Value) {
	for level, x := range xs {
		if x != nil && r.slot < x.covered {
			x.add(r, level)
		}
	}
}

func (xs *levelIndexes) remove(r *Value) {
	for level, x := range xs {
		if x != nil && r.slot < x.covered {
			x.remove(r, level)
		}
	}
}

// extend indexes n more slots for each level that would narrow the search for a pattern.
func (xs *levelIndexes) extend(pattern string, slots []*Value, n int) {
	// The order of the topics takes care of the levels before the first wildcard.
	sorted := strings.Count(pattern[:subject.LiteralPrefix(pattern)], ".")
	for level := min(sorted, depthLevel); level < len(xs); level++ {
		if _, ok := patternHash(pattern, level); !ok {
			continue
		}
		if xs[level] == nil {
			xs[level] = &levelIndex{chains: map[uint32]chain{}}
		}
		x := xs[level]
		for left := n; left > 0 && x.covered < len(slots); left-- {
			if r := slots[x.covered]; r != nil && !r.Removal {
				x.add(r, level)
			}
			x.covered++
		}
		if x.covered >= len(slots) {
			x.covered = math.MaxInt
		}
	}
}

// shortest returns the shortest chain that has all matches of a pattern, and its index. That is nil if no complete index applies.
func (xs *levelIndexes) shortest(pattern string) (index *levelIndex, candidates chain) {
	for level, x := range xs {
		if x == nil || x.covered != math.MaxInt {
			continue
		}
		hash, ok := patternHash(pattern, level)
		if c := x.chains[hash]; ok && (index == nil || c.count < candidates.count) {
			index, candidates = x, c
		}
	}
	return index, candidates
}

// Search visits the retained messages that match a pattern in the order of their topics, until visit returns false. It returns
// how many other topics it has looked at. If those would be far more than patience, it gives up and returns an upper estimate.
func (s *Store) Search(pattern string, patience int, visit func(*Value) bool) (misses int) {
	index, candidates := s.byLevel.shortest(pattern)
	useIndex := index != nil && int(candidates.count) < patience
	allowed := patience
	if useIndex {
		allowed = int(candidates.count) + 1
	}

	budget, stopped := allowed, false
	resume, complete := s.byTopic.QueryWithin([]byte(pattern), &budget, func(_ []byte, slot *uint32) bool {
		budget++ // a match is not in vain
		stopped = !visit(s.values.Items()[*slot])
		return !stopped
	})
	misses = allowed - budget
	if misses > OrdinaryMisses {
		s.byLevel.extend(pattern, s.values.Items(), misses/2)
	}

	switch {
	case complete || stopped:
		return misses
	case index == nil:
		return s.byTopic.Len()
	case useIndex:
		s.visitChain(index, candidates, pattern, string(resume), visit)
	}
	return misses + int(candidates.count)
}

// visitChain visits the messages of a chain that match a pattern, in the order of their topics and from one topic on.
func (s *Store) visitChain(x *levelIndex, c chain, pattern, from string, visit func(*Value) bool) {
	var matches []*Value
	slot := c.first
	for range c.count {
		if r := s.values.Items()[slot]; r.Subject >= from && subject.Matches(r.Subject, pattern) {
			matches = append(matches, r)
		}
		slot = x.neighbours[slot].next
	}
	slices.SortFunc(matches, func(a, b *Value) int { return strings.Compare(a.Subject, b.Subject) })
	for _, r := range matches {
		if !visit(r) {
			return
		}
	}
}
