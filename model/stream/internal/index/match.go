package index

import (
	"math/bits"
	"slices"

	"weir/model/seqset"
)

// This file finds the messages of subjects in the rows, 64 at a time. Searching a whole chunk for one subject takes about as long as
// reading a message from the page cache.

// group is a set of messages among 64 consecutive sequences.
type group struct {
	page *page
	// first is a multiple of 64. Bit i of messages stands for the sequence first+i.
	first, messages uint64
}

func (g group) word() int { return int(g.first % pageRows / wordBits) }

// packed reports whether all messages of the group have packed rows.
func (g group) packed() bool { return g.word()*wordBits+bits.Len64(g.messages) <= g.page.packedEnd }

// of returns the messages of the group that have a subject.
func (g group) of(id uint32) (matches uint64) {
	if g.packed() {
		subjects := g.page.packed.subjects()
		return subjects.equal(g.word(), id, g.messages)
	}
	for rest := g.messages; rest != 0; rest &= rest - 1 {
		if bit := bits.TrailingZeros64(rest); g.page.subject(g.word()*wordBits+bit) == id {
			matches |= 1 << bit
		}
	}
	return matches
}

// sparseGroup is the number of messages up to which reading each is faster than reading all of a packed group.
const sparseGroup = 24

// subjects yields the bit and the subject of each message of the group.
func (g group) subjects(yield func(bit int, id uint32) bool) {
	var ids [wordBits]uint32
	whole := g.packed() && bits.OnesCount64(g.messages) > sparseGroup
	if whole {
		subjects := g.page.packed.subjects()
		subjects.readGroup(g.word(), &ids)
	}
	for rest := g.messages; rest != 0; rest &= rest - 1 {
		bit := bits.TrailingZeros64(rest)
		id := ids[bit%wordBits]
		if !whole {
			id = g.page.subject(g.word()*wordBits + bit)
		}
		if !yield(bit, id) {
			return
		}
	}
}

// Searches counts the searches of rows, each within one chunk, since the index was last cleared. Like Subjects.Visits it measures work.
func (x *Index) Searches() uint64 { return x.pages.searches }

// ascend visits the messages in [lo, hi], which lie in one chunk, in groups that are not empty. It stops when visit returns false.
func (t *pageTable) ascend(lo, hi uint64, visit func(group) bool) {
	t.searches++
	pages := t.in(lo / chunkSeqs)
	for at := lo; at <= hi; at = at/pageRows*pageRows + pageRows {
		p := pages[at/pageRows%chunkPages]
		for first := at / wordBits * wordBits; p != nil && first <= min(hi, at|(pageRows-1)); first += wordBits {
			messages := p.bits[first%pageRows/wordBits] & wordMask(first, lo, hi)
			if messages != 0 && !visit(group{p, first, messages}) {
				return
			}
		}
	}
}

// next returns the first message of a subject in [lo, hi], or 0.
func (t *pageTable) next(id uint32, lo, hi uint64) (seq uint64) { return t.nth(id, lo, hi, 1) }

// nth returns the message of a subject that has a rank among those in [lo, hi], or 0. The first has the rank 1.
func (t *pageTable) nth(id uint32, lo, hi uint64, rank int) (seq uint64) {
	t.ascend(lo, hi, func(g group) bool {
		matches := g.of(id)
		if n := bits.OnesCount64(matches); n < rank {
			rank -= n
			return true
		}
		for range rank - 1 {
			matches &= matches - 1
		}
		seq = g.first + uint64(bits.TrailingZeros64(matches))
		return false
	})
	return seq
}

// prev returns the last message of a subject in [lo, hi], or 0.
func (t *pageTable) prev(id uint32, lo, hi uint64) (seq uint64) {
	for {
		from := max(lo, hi/pageRows*pageRows)
		t.ascend(from, hi, func(g group) bool {
			if matches := g.of(id); matches != 0 {
				seq = g.first + uint64(bits.Len64(matches)-1)
			}
			return true
		})
		if seq != 0 || from == lo {
			return seq
		}
		hi = from - 1
	}
}

// count returns the number of messages of a subject in [lo, hi].
func (t *pageTable) count(id uint32, lo, hi uint64) (n uint64) {
	t.ascend(lo, hi, func(g group) bool {
		n += uint64(bits.OnesCount64(g.of(id)))
		return true
	})
	return n
}

// fewSubjects is the number of subjects up to which a search for each is faster than reading the subject of each message.
const fewSubjects = 32

// collect adds the messages in [lo, hi] that have one of the subjects to a set.
func (t *pageTable) collect(ids []uint32, lo, hi uint64, into *seqset.Set) {
	var wanted []uint64 // a bit for each ID
	if len(ids) > fewSubjects {
		wanted = make([]uint64, slices.Max(ids)/wordBits+1)
		for _, id := range ids {
			wanted[id/wordBits] |= 1 << (id % wordBits)
		}
	}
	var found [chunkSeqs / wordBits]uint64
	start := lo / wordBits * wordBits
	t.ascend(lo, hi, func(g group) bool {
		t.collected++
		matches := &found[(g.first-start)/wordBits]
		if wanted == nil {
			for _, id := range ids {
				*matches |= g.of(id)
			}
			return true
		}
		for bit, id := range g.subjects {
			if word := int(id / wordBits); word < len(wanted) {
				*matches |= wanted[word] >> (id % wordBits) & 1 << bit
			}
		}
		return true
	})
	if lo <= hi {
		into.UniteBits(start, found[:(hi-start)/wordBits+1])
	}
}
