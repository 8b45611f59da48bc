package subs

import (
	"math"
	"slices"

	"weir/model/subject"
)

// A queue group of ten thousand members is ten thousand matches, but only one delivery. Sorting these matches for each message would cost
// a thousand times as much as delivering it, and the ordinary cache has too many slots to hold results of that size.

// largeSlots is the number of large results that a table keeps.
const largeSlots = 16

// asksBeforeCaching is how often up to GroupsMax matches are sorted in scratch space before they get a result of their own. Allocating that
// result costs as much as several messages, which is wasted if members keep coming and going. More matches need new memory for each message
// anyway, so they are cached from their second message on.
const asksBeforeCaching = 16

// largeCache holds a few results with more than cachedResultMax matches. It identifies a result by the patterns that have matched, so that
// all subjects below a wildcard share one result, and a change of other patterns does not affect it.
//
// The memory of a result is never reused, because a Fanout may read it in later steps.
type largeCache struct {
	// entries are in the order of their last use, the latest first.
	entries  []*largeEntry
	versions []uint64 // scratch space
}

type largeEntry struct {
	versions []uint64
	// asks counts the lookups of the matches while result is nil.
	asks int
	// result is nil until the matches have been asked for often enough. It is complete once unsorted is empty.
	result   *Result
	unsorted []*Sub
	// scattered is set if the matches form so many groups that keeping them would save little, and take much memory.
	scattered bool
}

// entry returns the entry for the matches. A new one may replace the entry that has not been used for the longest time.
func (c *largeCache) entry(found subject.Found) *largeEntry {
	c.versions = found.AppendVersions(c.versions[:0])
	at := slices.IndexFunc(c.entries, func(e *largeEntry) bool { return slices.Equal(e.versions, c.versions) })
	if at < 0 {
		if len(c.entries) < largeSlots {
			c.entries = append(c.entries, new(largeEntry))
		}
		at = len(c.entries) - 1
		*c.entries[at] = largeEntry{versions: append(c.entries[at].versions[:0], c.versions...)}
	}
	e := c.entries[at]
	copy(c.entries[1:], c.entries[:at])
	c.entries[0] = e
	return e
}

// worthCaching reports whether a number of matches has been asked for often enough.
func (e *largeEntry) worthCaching(matches int) bool {
	return e.asks > asksBeforeCaching || e.asks > 1 && matches > GroupsMax
}

// largeResult returns the cached result for many matches, or nil if there is none yet. Each call sorts at most GroupsMax of the matches,
// so that no step gets long.
func (x *index) largeResult(found subject.Found) *Result {
	e := x.large.entry(found)
	switch {
	case e.scattered:
		return nil
	case e.result == nil:
		if e.asks++; !e.worthCaching(found.Len()) {
			return nil
		}
		e.result = new(Result)
		if found.Len() <= GroupsMax { // one call sorts them all, so the list needs no memory of its own
			x.matched = x.subs.AppendFound(x.matched[:0], found, math.MaxInt)
			e.unsorted = x.matched
			break
		}
		e.unsorted = x.subs.AppendFound(nil, found, math.MaxInt)
	case len(e.unsorted) == 0:
		x.stats.Hits++
		return e.result
	}

	n := min(len(e.unsorted), GroupsMax)
	e.result.add(e.unsorted[:n])
	e.unsorted = e.unsorted[n:]
	x.searched += uint64(n)
	if len(e.result.Groups) > GroupsMax {
		*e = largeEntry{versions: e.versions, scattered: true}
		return nil
	}
	if len(e.unsorted) > 0 {
		return nil
	}
	e.unsorted = nil
	return e.result
}
