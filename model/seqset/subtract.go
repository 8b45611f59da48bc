package seqset

import (
	"math/bits"
	"slices"
)

// Subtract removes the sequences of another set, working chunk by chunk if both are large.
func (s *Set) Subtract(other *Set) {
	var buf [inlineMax]uint64
	switch {
	case s.Len() == 0 || other.Len() == 0:
		return
	case !s.chunked():
		for _, seq := range slices.Clone(s.asList(&buf)) {
			if other.Contains(seq) {
				s.Remove(seq)
			}
		}
		return
	case !other.chunked():
		for _, seq := range other.asList(&buf) {
			s.Remove(seq)
		}
		return
	}
	b, theirs := s.big, other.big.chunks
	kept := b.chunks[:0]
	for _, c := range b.chunks {
		for len(theirs) > 0 && theirs[0].key < c.key {
			theirs = theirs[1:]
		}
		if len(theirs) > 0 && theirs[0].key == c.key {
			before := c.n
			c.subtract(&theirs[0])
			b.count -= uint64(before - c.n)
		}
		if c.n > 0 {
			kept = append(kept, c)
		}
	}
	clear(b.chunks[len(kept):])
	b.chunks = kept
	s.shrink()
}

func (c *chunk) subtract(other *chunk) {
	if other.isRun() {
		c.removeRange(other.lo, uint16(other.runEnd()-1))
		return
	}
	if c.array != nil {
		c.array = slices.DeleteFunc(c.array, other.contains)
		c.n = uint32(len(c.array))
		c.normalize()
		return
	}
	bitmaps := *other
	bitmaps.toDense() // of the copy: the other set keeps its form
	c.toDense()
	c.dense.subtract(bitmaps.dense)
	c.n = c.dense.count()
	c.normalize()
}

func (d *dense) subtract(other *dense) {
	for b := range d.counts {
		switch {
		case d.counts[b] == 0 || other.counts[b] == 0:
		case other.counts[b] == blockSize:
			d.counts[b], d.maps[b] = 0, nil
		default:
			bitmap, count := d.open(b), 0
			for i := range bitmap {
				bitmap[i] &^= other.maps[b][i]
				count += bits.OnesCount64(bitmap[i])
			}
			d.counts[b] = uint16(count)
			d.release(b)
		}
	}
}
