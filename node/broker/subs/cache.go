package subs

import (
	"bytes"
	"encoding/binary"
	"strings"

	"weir/model/subject"
)

// cacheSlots is how many subjects have their result cached, familySlots how many families; powers of two.
const (
	cacheSlots  = 2048
	familySlots = 256
)

// cachedSubjectBytesMax and cachedResultMax limit what is cached, because slots retain their memory. Larger results are left to
// largeCache.
const (
	cachedSubjectBytesMax = 256
	cachedResultMax       = 1024
)

// cache holds match results for subjects and for families. A family is the set of subjects that differ only in a last token that no pattern
// names, such as the inboxes of one client; a reply to a new inbox therefore needs no sublist walk. A family has one possible slot, and a
// subject has two. The cache reuses the memory of the evicted entry, so it does not allocate once warm and has no eviction order.
type cache struct {
	slots []*slot // allocated on first use
	// seen holds for each slot the hash of a recent subject. A subject gets the slot when it comes again while its hash is
	// still there: those that occur once, as the subjects of answers do, cost neither a slot nor its memory traffic.
	seen []uint64
	// missed mixes the hashes of the subjects that were not in seen. Its top bit chooses between the two slots of a subject.
	missed   uint64
	families []slot
	// stem holds the result for all subjects below one prefix. It serves runs of acks, each of which is in a family of its own.
	stem slot
	// version counts changes of patterns with wildcards. A slot with another version is stale. Versions start at 1.
	version uint64
}

// slot holds the result of one subject, or of one family keyed by its prefix up to the last dot.
type slot struct {
	// version is the cache's version when the result was made, 0 for no result.
	version uint64
	subject []byte
	result  Result
}

// find returns the slot of the subject and whether it holds its result. The slot is nil when the subject is too long, or is
// not known to occur more than once.
func (c *cache) find(to []byte) (*slot, bool) {
	if len(to) > cachedSubjectBytesMax {
		return nil, false
	}
	c.open()
	h := hash(to)
	pair := slotsOf(h)
	for _, i := range pair {
		if c.seen[i] != h {
			continue
		}
		if c.slots[i] == nil {
			c.slots[i] = new(slot)
		}
		return c.slots[i], c.slots[i].holds(c.version, to)
	}

	// With a fixed choice, two subjects that take turns could evict each other forever.
	c.missed = (c.missed + h) * hashMultiplier
	c.seen[pair[c.missed>>63]] = h
	return nil, false
}

// slotsOf returns the two slots in which a subject with this hash can be. They are neighbours, so that they share a line of the
// processor's cache.
func slotsOf(h uint64) [2]uint64 {
	first := h % cacheSlots
	return [2]uint64{first, first ^ 1}
}

func (c *cache) open() {
	if c.slots == nil {
		c.slots, c.seen, c.families = make([]*slot, cacheSlots), make([]uint64, cacheSlots), make([]slot, familySlots)
		c.version = 1
	}
}

// findFamily returns the slot of the subject's family and whether it holds its result. The slot is nil when the subject has
// none, or a long one.
func (c *cache) findFamily(to []byte) (*slot, bool) {
	n := bytes.LastIndexByte(to, '.') + 1
	if n == 0 || n == len(to) || n > cachedSubjectBytesMax {
		return nil, false
	}
	c.open()
	at := &c.families[hash(to[:n])%familySlots]
	return at, at.holds(c.version, to[:n])
}

// holdsStem reports whether c.stem has the result of the subject.
func (c *cache) holdsStem(to []byte) bool {
	return c.stem.version != 0 && c.stem.version == c.version && subject.Extends(to, c.stem.subject)
}

// isUsefulStem reports whether a stem of n bytes can be cached and covers more than the subject's family.
func isUsefulStem(to []byte, n int) bool {
	return n > 0 && len(to) <= cachedSubjectBytesMax && bytes.IndexByte(to[n:], '.') >= 0
}

// claimFamily makes the slot that of the subject's family. The caller sets the result.
func (c *cache) claimFamily(at *slot, to []byte) { c.claim(at, to[:bytes.LastIndexByte(to, '.')+1]) }

// holds reports whether the slot has the result of the subject.
func (s *slot) holds(version uint64, to []byte) bool {
	return s.version == version && bytes.Equal(s.subject, to)
}

// claim makes the slot the subject's. The caller sets the result.
func (c *cache) claim(at *slot, to []byte) {
	at.subject = append(at.subject[:0], to...)
	at.version = c.version
}

// expire drops all results.
func (c *cache) expire() { c.version++ }

// invalidate drops the results affected by a pattern: one subject, its family and its stem for a literal, everything for a wildcard.
func (c *cache) invalidate(pattern string) {
	if c.slots == nil {
		return
	}
	if subject.HasWildcard(pattern) {
		c.version++
		return
	}
	if n := len(c.stem.subject); n < len(pattern) && pattern[:n] == string(c.stem.subject) {
		c.stem.version = 0
	}
	// A long literal has no slot, but its family's prefix may be short enough for one.
	var buf [cachedSubjectBytesMax + 1]byte
	if n := strings.LastIndexByte(pattern, '.') + 1; n < len(buf) {
		// One byte of the last token stands for it: findFamily only wants to see that there is one.
		if at, hit := c.findFamily(buf[:copy(buf[:], pattern[:n+1])]); hit {
			at.version = 0
		}
	}
	if len(pattern) <= cachedSubjectBytesMax {
		to := buf[:copy(buf[:], pattern)]
		for _, i := range slotsOf(hash(to)) {
			if at := c.slots[i]; at != nil && at.holds(c.version, to) {
				at.version = 0
			}
		}
	}
}

const hashMultiplier = 0x9E3779B97F4A7C15

// hash spreads subjects over slots. It need not resist an adversary: a collision costs one lookup in the sublist.
func hash(s []byte) uint64 {
	h := uint64(len(s)) * hashMultiplier
	for len(s) >= 8 {
		h = (h ^ binary.LittleEndian.Uint64(s)) * hashMultiplier
		h ^= h >> 29
		s = s[8:]
	}
	var tail uint64
	for i, c := range s {
		tail |= uint64(c) << (8 * i)
	}
	h = (h ^ tail) * hashMultiplier
	return h ^ h>>32
}
