package subs

import (
	"math"
	"slices"

	"weir/model/subject"
	"weir/spec/assert"
)

// A queue group of ten thousand members is ten thousand matches, but only one delivery. Sorting these matches for each message would cost
// a thousand times as much as delivering it, and the ordinary cache has too many slots to hold results of that size. In such a group, some
// member also comes or goes all the time. So a large result is not dropped at a change, but follows it.

// largeSlots is the number of large results that a table keeps.
const largeSlots = 16

// asksBeforeCaching is how often up to GroupsMax matches are sorted in scratch space before they get a result of their own. Allocating that
// result costs as much as several messages, which is wasted if it is soon forgotten. More matches need new memory for each message anyway,
// so they are cached from their first message on.
const asksBeforeCaching = 16

// largeCache holds a few results with more than cachedResultMax matches. It identifies a result by the patterns that have matched, so that
// all subjects below a wildcard share one result, and a change of other patterns does not affect it.
//
// The memory of a forgotten result is never reused, because a Fanout may read it in later steps.
type largeCache struct {
	// entries are in the order of their last use, the latest first.
	entries  []*largeEntry
	versions []uint64 // scratch space
}

// largeEntry follows the matches of one subject. Once it has a result, they are
//
//	result - leaving + (unsorted - left)
type largeEntry struct {
	subject []byte
	// versions identify the present matches of the subject, and matches is their number.
	versions []uint64
	matches  int
	// asks counts the lookups of the matches while result is nil.
	asks int
	// result is nil until the matches have been asked for often enough. It is complete once unsorted is empty.
	result   *Result
	unsorted []*Sub
	left     map[*Sub]bool
	// leaving are the subscriptions that have ended during a delivery, which may still be reading the result.
	leaving []departure
	// upkeep counts the subscriptions that changes have touched since the result was last used.
	upkeep int
	// scattered is set if the matches form so many groups that keeping them would save little, and take much memory.
	scattered bool
}

// departure is a subscription that has left the table, with the group that it had then.
type departure struct {
	sub   *Sub
	queue string
}

// entry returns the entry for the matches of a subject. A new one may replace the entry that has not been used for the longest time.
func (c *largeCache) entry(to []byte, found subject.Found) *largeEntry {
	c.versions = found.AppendVersions(c.versions[:0])
	at := slices.IndexFunc(c.entries, func(e *largeEntry) bool { return slices.Equal(e.versions, c.versions) })
	if at < 0 {
		if len(c.entries) < largeSlots {
			c.entries = append(c.entries, new(largeEntry))
		}
		at = len(c.entries) - 1
		e := c.entries[at]
		*e = largeEntry{subject: append(e.subject[:0], to...), versions: append(e.versions[:0], c.versions...), matches: found.Len()}
	}
	e := c.entries[at]
	copy(c.entries[1:], c.entries[:at])
	c.entries[0] = e
	return e
}

// worthCaching reports whether the matches have been asked for often enough.
func (e *largeEntry) worthCaching() bool {
	return e.asks > asksBeforeCaching || e.matches > GroupsMax
}

// forgetResult makes the entry start over.
func (e *largeEntry) forgetResult() {
	*e = largeEntry{subject: e.subject, versions: e.versions, matches: e.matches}
}

// largeResult returns the cached result for the many matches of a subject, or nil if there is none yet. Each call sorts at most GroupsMax
// of the matches, so that no step gets long. sorting is set if further calls will complete the result.
func (x *index) largeResult(to []byte, found subject.Found) (_ *Result, sorting bool) {
	e := x.large.entry(to, found)
	x.settle(e)
	switch {
	case e.scattered, len(e.leaving) > 0:
		return nil, false
	case e.result == nil:
		if e.asks++; !e.worthCaching() {
			return nil, false
		}
		e.result, e.upkeep = &Result{places: map[*Sub]int32{}}, 0
		if found.Len() <= GroupsMax { // one call sorts them all, so the list needs no memory of its own
			x.matched = x.subs.AppendFound(x.matched[:0], found, math.MaxInt)
			e.unsorted = x.matched
			break
		}
		e.unsorted = x.subs.AppendFound(nil, found, math.MaxInt)
	case len(e.unsorted) == 0:
		x.stats.Hits++
		e.upkeep = 0
		return e.result, false
	}

	n := min(len(e.unsorted), GroupsMax)
	e.result.add(slices.DeleteFunc(e.unsorted[:n], func(s *Sub) bool { return e.left[s] }))
	e.unsorted = e.unsorted[n:]
	x.searched += uint64(n)
	e.noteScattered()
	if e.scattered || len(e.unsorted) > 0 {
		return nil, !e.scattered
	}
	e.unsorted, e.left = nil, nil
	return e.result, false
}

// noteScattered forgets a result that has too many groups.
func (e *largeEntry) noteScattered() {
	if len(e.result.Groups) > GroupsMax {
		e.forgetResult()
		e.scattered = true
	}
}

// follow brings the large results up to date after a subscription has been added to the sublist, or removed from it.
func (x *index) follow(s *Sub, change func(*largeEntry, *index, *Sub)) {
	x.large.entries = slices.DeleteFunc(x.large.entries, func(e *largeEntry) (forget bool) {
		if !subject.Matches(e.subject, s.Pattern) {
			return false
		}

		// Once changes have cost about as much as sorting the matches again would, the subject is probably no longer in use.
		if e.upkeep++; e.upkeep > e.matches/2 {
			return true
		}
		change(e, x, s)

		found, _ := x.subs.Find(e.subject, math.MaxInt)
		e.versions = found.AppendVersions(e.versions[:0])
		assert.True(found.Len() == e.matches, "a large result has followed every change", uint64(found.Len()), uint64(e.matches))
		return e.matches <= cachedResultMax
	})
}

// join adds a match.
func (e *largeEntry) join(x *index, s *Sub) {
	e.matches++
	x.settle(e) // the same subscription may have left before
	switch {
	case e.result == nil:
	case x.depth > 0 || e.result.readers > 0:
		e.forgetResult()
	default:
		e.result.add([]*Sub{s})
		e.noteScattered()
	}
}

// leave removes a match.
func (e *largeEntry) leave(x *index, s *Sub) {
	e.matches--
	if e.result == nil {
		return
	}

	if len(e.unsorted) > 0 {
		if e.left == nil {
			e.left = map[*Sub]bool{}
		}
		e.left[s] = true
	}
	e.leaving = append(e.leaving, departure{sub: s, queue: s.Queue})
	x.settle(e)
}

// settle takes the subscriptions that have left out of a result, unless a message is being delivered. A subscription with a limit on its
// messages always leaves during a delivery.
func (x *index) settle(e *largeEntry) {
	if len(e.leaving) == 0 || x.depth > 0 {
		return
	}
	if e.result.readers > 0 {
		e.forgetResult()
		return
	}

	var others map[*Sub]bool
	for _, d := range e.leaving {
		if e.result.removeMember(d.sub, d.queue) {
			continue
		}
		if others == nil {
			others = map[*Sub]bool{}
		}
		others[d.sub] = true
	}
	clear(e.leaving)
	e.leaving = e.leaving[:0]
	if others == nil {
		return
	}

	work := e.result.others()
	if e.upkeep += work; e.upkeep > e.matches/2 || work > GroupsMax {
		e.forgetResult()
		return
	}
	x.searched += uint64(work)
	e.result = e.result.without(func(s *Sub) bool { return others[s] })
}
