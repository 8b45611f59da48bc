package subs

import (
	"math"

	"weir/model/subject"
	"weir/spec/assert"
)

// index finds the subscriptions that match a subject: those of this server, and those that stand for the interest of others.
type index struct {
	subs *subject.Sublist[*Sub]
	// internal holds the internal subscriptions once more, so that any number of others does not slow down the search for them.
	internal *subject.Sublist[*Sub]
	cache    cache
	large    largeCache
	changes  changes
	// depth counts the results that are being delivered, since receivers may route in turn. While there is one the cache takes no new
	// result, which could overwrite it; scratch holds one result for each depth instead. Replies are the exception; see mayReplace.
	depth     int
	outermost *Result // the latest result at depth 0
	scratch   []*Result
	matched   []*Sub
	mark      []byte // scratch for muted
	// searched counts the subscriptions and forks that lookups have visited, beside the cache.
	searched uint64
	stats    Stats
	// linkedMQTT counts the subscriptions that ask for session copies, and copiesWanted those among them to CopiesWanted.
	linkedMQTT, copiesWanted uint64
}

// Stats counts what a table did, for monitoring.
type Stats struct {
	// Inserts, Removes and Matches count operations; Hits are matches answered from the cache.
	Inserts, Removes, Matches, Hits uint64
}

func newIndex() index {
	x := index{subs: subject.NewSublist[*Sub](), internal: subject.NewSublist[*Sub]()}
	x.subs.Count(func(s *Sub) bool { return s.Conn != 0 && !s.shadow }) // other servers and accounts must not use up the bounds
	return x
}

// Fits reports whether a connection may subscribe to a valid pattern without making the search for matches too long; see subject.BreadthMax.
func (x *index) Fits(pattern string) bool { return x.subs.Fits(pattern) }

// Len returns the number of subscriptions.
func (x *index) Len() int { return x.subs.Len() }

// Count adds lookups of a Finder to the counts.
func (x *index) Count(matches, hits uint64) {
	x.stats.Matches += matches
	x.stats.Hits += hits
}

// Stats returns the counts so far.
func (x *index) Stats() Stats { return x.stats }

func (x *index) add(s *Sub) {
	x.subs.Insert(s.Pattern, s)
	if s.internal() {
		x.internal.Insert(s.Pattern, s)
	}
	x.linkedMQTT += one(s.AsksForCopies())
	x.copiesWanted += one(s.AsksForCopies() && s.Pattern == CopiesWanted)
	x.stats.Inserts++
	x.invalidate(s.Pattern)
	x.follow(s, (*largeEntry).join)
}

func (x *index) drop(s *Sub) {
	removed := x.subs.Remove(s.Pattern, s)
	assert.True(removed, "a subscription of the table is in its sublist")
	if s.internal() {
		x.internal.Remove(s.Pattern, s)
	}
	x.linkedMQTT -= one(s.AsksForCopies())
	x.copiesWanted -= one(s.AsksForCopies() && s.Pattern == CopiesWanted)
	x.stats.Removes++
	if x.subs.Len() == cachedResultMax {
		x.large.entries = nil // none of them can be current, and they would keep the subscriptions in memory
	}
	x.invalidate(s.Pattern)
	x.follow(s, (*largeEntry).leave)
}

// invalidate drops the ordinary results that a pattern affects, here and in every Finder.
func (x *index) invalidate(pattern string) {
	x.cache.invalidate(pattern)
	x.changes.note(pattern)
}

// invalidateAll drops all results, here and in every Finder.
func (x *index) invalidateAll() {
	x.cache.expire()
	x.large.entries = nil
	x.changes.wild++
}

// Match returns what matches the subject.
func (x *index) Match(to []byte) *Result { return x.lookup(to, math.MaxInt) }

// lookup is Match, but returns nil if the result is not cached and finding it takes more work than limit. If limit is at most
// cachedResultMax, x.matched then holds a part of the matches.
func (x *index) lookup(to []byte, limit int) *Result {
	result := x.resolve(to, limit)
	if x.depth == 0 {
		x.outermost = result
	}
	return result
}

// mayReplace reports whether the slot of a family is certain not to be in use. At depth 1, only the outermost result is being delivered.
// The server sends its answers to requests from there, and the family of an inbox may never be looked up at depth 0.
func (x *index) mayReplace(family *slot) bool {
	return x.depth == 0 || x.depth == 1 && &family.result != x.outermost
}

// resolve is lookup without noting the result.
func (x *index) resolve(to []byte, limit int) *Result {
	x.stats.Matches++
	if latest := x.cache.findLatest(to); latest != nil {
		x.stats.Hits++
		return &latest.result
	}
	if x.cache.holdsStem(to) {
		x.stats.Hits++
		return &x.cache.stem.result
	}
	family, hit := x.cache.findFamily(to)
	if hit {
		x.stats.Hits++
		x.cache.latestFamily = family
		return &family.result
	}
	slot, hit := x.cache.find(to)
	if hit {
		x.stats.Hits++
		x.cache.latestSubject = slot
		return &slot.result
	}
	found, scope := x.subs.Find(to, limit)
	x.searched += uint64(scope.Forks)
	if limit > cachedResultMax && found.Len() > cachedResultMax {
		if scope.Partial {
			return nil
		}
		if result, _ := x.largeResult(to, found); result != nil {
			// Cross has to know what a result will cost before it is delivered, because its receivers may cross to further tables.
			x.searched += uint64(len(result.Plain) + len(result.Groups) + len(result.Remotes))
			return result
		}
	}
	x.matched = x.subs.AppendFound(x.matched[:0], found, limit)
	x.searched += uint64(len(x.matched))
	switch {
	case scope.Partial:
		return nil
	case len(x.matched) > cachedResultMax:
		result := x.spare()
		result.set(x.matched)
		return result
	case x.depth == 0 && slot == nil && isUsefulStem(to, scope.Stem): // a subject that repeats gets a place of its own
		slot = &x.cache.stem
		x.cache.claim(slot, to[:scope.Stem])
	case scope.Family && family != nil && x.mayReplace(family):
		x.cache.claimFamily(family, to)
		slot = family
	case x.depth == 0 && slot != nil:
		x.cache.claim(slot, to)
	default:
		result := x.spare()
		result.set(x.matched)
		return result
	}
	slot.result.set(x.matched)
	return &slot.result
}

// depthMax bounds nested routing by receivers. Deeper messages are dropped, because clients can build cycles out of reply subjects.
const depthMax = 16

// spare returns the result that lookups at the present depth may overwrite.
func (x *index) spare() *Result {
	assert.True(x.depth <= depthMax, "depth of routing <= depthMax", uint64(x.depth), depthMax)
	for len(x.scratch) <= x.depth {
		x.scratch = append(x.scratch, &Result{})
	}
	return x.scratch[x.depth]
}
