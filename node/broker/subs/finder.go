package subs

import (
	"bytes"
	"strings"

	"weir/model/subject"
)

// Finder is like Table.Match, but keeps its own cache and only reads the table. Several finders may use a table concurrently while it is
// not modified. One Finder is not safe for concurrent use.
//
// It serves messages between local clients. For subjects with other receivers it caches only that fact.
type Finder struct {
	// subjects and families are direct-mapped caches.
	subjects [findingSlots]finding
	families [familySlots]finding
	scratch  subject.Scratch
	matched  []*Sub
	long     finding // of the last subject that is too long to be remembered
}

// findingSlots is how many subjects a finder remembers; a power of two.
const findingSlots = 512

// FastPathMax bounds how many subscriptions a message may reach without the engine.
const FastPathMax = 1024

// finding is the result of one subject, or of one family.
type finding struct {
	table   *Table // nil for no result
	changes uint64 // of the table when the result was made
	subject []byte
	direct  bool // only clients of this server are interested
	result  Result
}

func (f *finding) holds(t *Table, changes uint64, to []byte) bool {
	return f.table == t && f.changes == changes && bytes.Equal(f.subject, to)
}

// Find returns what matches the subject. direct says that these are subscriptions of clients of this server, FastPathMax at most; otherwise
// the result is empty. hit says that the finder remembered it. The result is valid until the finder is used again.
func (f *Finder) Find(t *Table, to []byte) (result *Result, direct, hit bool) {
	if len(to) > cachedSubjectBytesMax {
		f.find(t, &f.long, to)
		return &f.long.result, f.long.direct, false
	}
	h := hash(to)
	changes := t.changes.of(h)
	own := &f.subjects[h%findingSlots]
	if own.holds(t, changes, to) {
		return &own.result, own.direct, true
	}
	if n := bytes.LastIndexByte(to, '.') + 1; n > 0 && n < len(to) {
		h := hash(to[:n])
		changes := t.changes.of(h)
		family := &f.families[h%familySlots]
		if family.holds(t, changes, to[:n]) {
			return &family.result, family.direct, true
		}
		if f.find(t, family, to) {
			family.remember(t, changes, to[:n])
			return &family.result, family.direct, false
		}
		// The result is specific to the subject. Swap the slots so that both keep their memory.
		family.table = nil
		own.result, family.result = family.result, own.result
		own.direct = family.direct
	} else {
		f.find(t, own, to)
	}
	own.remember(t, changes, to)
	return &own.result, own.direct, false
}

func (f *finding) remember(t *Table, changes uint64, to []byte) {
	f.table, f.changes, f.subject = t, changes, append(f.subject[:0], to...)
}

// find sets the result of a subject, and reports whether it is that of its family too.
func (f *Finder) find(t *Table, at *finding, to []byte) (family bool) {
	found, scope := t.subs.MatchWith(&f.scratch, to, f.matched[:0], FastPathMax)
	f.matched = found
	at.direct = !scope.Partial && scope.Forks <= quickMax
	if at.direct {
		at.result.set(found)
		at.direct = at.result.direct()
	}
	if !at.direct {
		at.result.set(nil)
	}
	clear(found)
	return scope.Family
}

// direct reports whether all are subscriptions of clients of this server.
func (r *Result) direct() bool {
	if len(r.Peers) > 0 {
		return false
	}
	for _, s := range r.Plain {
		if !s.ofClient() {
			return false
		}
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		if len(g.Links) > 0 || len(g.Remotes) > 0 {
			return false
		}
		for _, s := range g.Members {
			if !s.ofClient() {
				return false
			}
		}
	}
	return true
}

// changes holds version counters for cached results: one for wildcard patterns, and one per hash slot for literals and their families.
type changes struct {
	wild    uint64
	literal [changeSlots]uint64
}

// changeSlots is a power of two.
const changeSlots = 64

// of returns a number that changes whenever the result for the hash may have.
func (c *changes) of(hash uint64) uint64 { return c.wild + c.literal[hash%changeSlots] }

// note notes a change of the subscriptions to a pattern.
func (c *changes) note(pattern string) {
	if subject.HasWildcard(pattern) || len(pattern) > cachedSubjectBytesMax {
		c.wild++
		return
	}
	var buf [cachedSubjectBytesMax]byte
	literal := buf[:copy(buf[:], pattern)]
	c.literal[hash(literal)%changeSlots]++
	c.literal[hash(literal[:strings.LastIndexByte(pattern, '.')+1])%changeSlots]++
}
