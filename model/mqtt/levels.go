package mqtt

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
	// ordinaryMisses is the number of topics that a walk may pass in vain without extending an index.
	ordinaryMisses = 64
)

// levelIndex lists the slots of the retained messages by the hash of one level of their topics.
type levelIndex struct {
	chains map[uint32]chain
	// links has the neighbours of each slot in its chain.
	links []chainLink
	// covered is the number of leading slots that are indexed, or math.MaxInt once all are.
	covered int
}

// chain is a doubly linked list of count slots. The last slot is its own successor, and the predecessor of the first has no meaning.
type chain struct{ first, count uint32 }

type chainLink struct{ previous, next uint32 }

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

func (x *levelIndex) add(r *retained, level int) {
	hash, ok := levelHash(r.subject, level)
	if !ok {
		return
	}
	if missing := r.slot + 1 - len(x.links); missing > 0 {
		x.links = append(x.links, make([]chainLink, missing)...)
	}
	c, slot := x.chains[hash], uint32(r.slot)
	x.links[slot] = chainLink{previous: slot, next: slot}
	if c.count > 0 {
		x.links[slot].next = c.first
		x.links[c.first].previous = slot
	}
	x.chains[hash] = chain{first: slot, count: c.count + 1}
}

func (x *levelIndex) remove(r *retained, level int) {
	hash, ok := levelHash(r.subject, level)
	if !ok {
		return
	}
	c, slot, link := x.chains[hash], uint32(r.slot), x.links[r.slot]
	c.count--
	switch {
	case c.count == 0:
		delete(x.chains, hash)
		return
	case c.first == slot:
		c.first = link.next
	case link.next == slot:
		x.links[link.previous].next = link.previous
	default:
		x.links[link.previous].next = link.next
		x.links[link.next].previous = link.previous
	}
	x.chains[hash] = c
}

// levelIndexes has the index of each level, or nil.
type levelIndexes [indexedLevels + 1]*levelIndex

func (xs *levelIndexes) add(r *retained) {
	for level, x := range xs {
		if x != nil && r.slot < x.covered {
			x.add(r, level)
		}
	}
}

func (xs *levelIndexes) remove(r *retained) {
	for level, x := range xs {
		if x != nil && r.slot < x.covered {
			x.remove(r, level)
		}
	}
}

// extend indexes n more slots for each level that would narrow the search for a pattern.
func (xs *levelIndexes) extend(pattern string, slots []*retained, n int) {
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
			if r := slots[x.covered]; r != nil && !r.removal {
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

// searchRetained visits the retained messages that match a pattern in the order of their topics, until visit returns false. It returns
// how many other topics it has looked at. If those would be far more than patience, it gives up and returns an upper estimate.
func (t *Table) searchRetained(pattern string, patience int, visit func(*retained) bool) (misses int) {
	index, candidates := t.byLevel.shortest(pattern)
	useIndex := index != nil && int(candidates.count) < patience
	allowed := patience
	if useIndex {
		allowed = int(candidates.count) + 1
	}

	budget, stopped := allowed, false
	resume, complete := t.byTopic.QueryWithin([]byte(pattern), &budget, func(_ []byte, slot *uint32) bool {
		budget++ // a match is not in vain
		stopped = !visit(t.retained.items[*slot])
		return !stopped
	})
	misses = allowed - budget
	if misses > ordinaryMisses {
		t.byLevel.extend(pattern, t.retained.items, misses/2)
	}

	switch {
	case complete || stopped:
		return misses
	case index == nil:
		return t.byTopic.Len()
	case useIndex:
		t.visitChain(index, candidates, pattern, string(resume), visit)
	}
	return misses + int(candidates.count)
}

// visitChain visits the messages of a chain that match a pattern, in the order of their topics and from one topic on.
func (t *Table) visitChain(x *levelIndex, c chain, pattern, from string, visit func(*retained) bool) {
	var matches []*retained
	slot := c.first
	for range c.count {
		if r := t.retained.items[slot]; r.subject >= from && subject.Matches(r.subject, pattern) {
			matches = append(matches, r)
		}
		slot = x.links[slot].next
	}
	slices.SortFunc(matches, func(a, b *retained) int { return strings.Compare(a.subject, b.subject) })
	for _, r := range matches {
		if !visit(r) {
			return
		}
	}
}
