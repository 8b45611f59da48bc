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

// cache remembers which subscriptions match a subject, so that most messages need no walk of the sublist. A result can be kept for three
// kinds of key:
//
//   - One subject, such as "orders.new". It has two possible slots.
//   - A family: the subjects that differ only in a last token which no pattern names, such as the inboxes below "_INBOX.client.". It has one
//     possible slot.
//   - A stem: all subjects below a prefix, such as the acks below "$JS.ACK.". Only the latest stem is kept.
//
// The index calls findLatest, holdsStem, findFamily and find for each message. After a miss, it claims the slot and fills in the
// result. It calls invalidate whenever a subscription comes or goes. A slot reuses the memory of the result that it evicts, so a warm cache
// does not allocate.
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
	// latestSubject and latestFamily are the slots of each kind that have had the latest hit, or nil. They may have been claimed since.
	latestSubject, latestFamily *slot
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
func (c *cache) find(literal []byte) (*slot, bool) {
	if len(literal) > cachedSubjectBytesMax {
		return nil, false
	}
	c.open()
	h := hash(literal)
	pair := slotsOf(h)
	for _, i := range pair {
		if c.seen[i] != h {
			continue
		}
		if c.slots[i] == nil {
			c.slots[i] = new(slot)
		}
		return c.slots[i], c.slots[i].holds(c.version, literal)
	}

	// With a fixed choice, two subjects that take turns could evict each other forever.
	c.missed = (c.missed + h) * hashMultiplier
	evicted := pair[c.missed>>63]
	c.seen[evicted] = h
	return nil, false
}

// findLatest returns the slot with the result of a subject if that slot has had the latest hit of its kind, and otherwise nil. It needs no
// hash. Deliveries and PubAcks come in runs for one inbox, and a delivery is looked up twice.
func (c *cache) findLatest(literal []byte) *slot {
	if s := c.latestSubject; s != nil && s.holds(c.version, literal) {
		return s
	}
	if s := c.latestFamily; s != nil && s.version == c.version {
		if last, ok := bytes.CutPrefix(literal, s.subject); ok && len(last) > 0 && bytes.IndexByte(last, '.') < 0 {
			return s
		}
	}
	return nil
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
func (c *cache) findFamily(literal []byte) (*slot, bool) {
	prefixBytes := bytes.LastIndexByte(literal, '.') + 1
	if prefixBytes == 0 || prefixBytes == len(literal) || prefixBytes > cachedSubjectBytesMax {
		return nil, false
	}
	c.open()
	entry := &c.families[hash(literal[:prefixBytes])%familySlots]
	return entry, entry.holds(c.version, literal[:prefixBytes])
}

// holdsStem reports whether c.stem has the result of the subject.
func (c *cache) holdsStem(literal []byte) bool {
	return c.stem.version != 0 && c.stem.version == c.version && subject.Extends(literal, c.stem.subject)
}

// isUsefulStem reports whether a stem of that length can be cached and covers more than the subject's family.
func isUsefulStem(literal []byte, prefixBytes int) bool {
	return prefixBytes > 0 && len(literal) <= cachedSubjectBytesMax && bytes.IndexByte(literal[prefixBytes:], '.') >= 0
}

// claimFamily makes the slot that of the subject's family. The caller sets the result.
func (c *cache) claimFamily(entry *slot, literal []byte) {
	prefixBytes := bytes.LastIndexByte(literal, '.') + 1
	c.claim(entry, literal[:prefixBytes])
}

// holds reports whether the slot has the result of the subject.
func (s *slot) holds(version uint64, literal []byte) bool {
	return s.version == version && bytes.Equal(s.subject, literal)
}

// claim makes the slot the subject's. The caller sets the result.
func (c *cache) claim(entry *slot, literal []byte) {
	entry.subject = append(entry.subject[:0], literal...)
	entry.version = c.version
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
	if prefixBytes := len(c.stem.subject); prefixBytes < len(pattern) && pattern[:prefixBytes] == string(c.stem.subject) {
		c.stem.version = 0
	}
	// A long literal has no slot, but its family's prefix may be short enough for one.
	var buf [cachedSubjectBytesMax + 1]byte
	if prefixBytes := strings.LastIndexByte(pattern, '.') + 1; prefixBytes < len(buf) {
		// One byte of the last token stands for it: findFamily only wants to see that there is one.
		member := buf[:copy(buf[:], pattern[:prefixBytes+1])]
		if entry, hit := c.findFamily(member); hit {
			entry.version = 0
		}
	}
	if len(pattern) <= cachedSubjectBytesMax {
		literal := buf[:copy(buf[:], pattern)]
		for _, i := range slotsOf(hash(literal)) {
			if entry := c.slots[i]; entry != nil && entry.holds(c.version, literal) {
				entry.version = 0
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
