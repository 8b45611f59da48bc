package seqset

import (
	"math/bits"
	"slices"

	"weir/spec/assert"
)

// Unite adds the sequences of another set, working chunk by chunk if both are large.
func (s *Set) Unite(other *Set) {
	var buf [inlineMax]uint64
	switch {
	case !other.chunked():
		for _, seq := range other.asList(&buf) {
			s.Add(seq)
		}
		return
	case !s.chunked():
		few := slices.Clone(s.asList(&buf))
		*s = other.Clone()
		for _, seq := range few {
			s.Add(seq)
		}
		return
	}
	b := s.big
	for i := range other.big.chunks {
		theirs := &other.big.chunks[i]
		at, found := b.find(theirs.key)
		if !found {
			c := *theirs
			c.unshare()
			b.chunks = slices.Insert(b.chunks, at, c)
			b.count += uint64(c.n)
			continue
		}
		c := &b.chunks[at]
		before := c.n
		c.unite(theirs)
		b.count += uint64(c.n - before)
	}
}

func (c *chunk) unite(other *chunk) {
	if other.isRun() {
		c.addRange(other.lo, uint16(other.runEnd()-1))
		return
	}
	c.toDense()
	if other.dense != nil {
		c.dense.unite(other.dense)
	}
	for _, x := range other.array {
		c.dense.add(x)
	}
	c.n = c.dense.count()
	c.normalize()
}

func (d *dense) unite(other *dense) {
	for b := range d.counts {
		switch {
		case d.counts[b] == blockSize || other.counts[b] == 0:
		case other.counts[b] == blockSize:
			d.counts[b], d.maps[b] = blockSize, nil
		default:
			bitmap := d.open(b)
			for i := range bitmap {
				bitmap[i] |= other.maps[b][i]
			}
			d.counts[b] = bitmap.count()
			d.release(b)
		}
	}
}

// UniteBits adds first+64*i+j for each bit j that is set in words[i]. first is a multiple of 64, and the words end before the next multiple
// of 65536.
func (s *Set) UniteBits(first uint64, words []uint64) {
	start := int(offsetOf(first))
	assert.True(start%wordBits == 0 && start+len(words)*wordBits <= offsetMax+1, "words lie in one chunk", first, uint64(len(words)))
	count := 0
	for _, word := range words {
		count += bits.OnesCount64(word)
	}
	if count <= arrayMin {
		for i, word := range words {
			for ; word != 0; word &= word - 1 {
				s.Add(first + uint64(i*wordBits+bits.TrailingZeros64(word)))
			}
		}
		return
	}
	c := chunk{key: keyOf(first), dense: &dense{}, n: uint32(count)}
	for i, word := range words {
		if word != 0 {
			b, at, _ := split(uint16(start + i*wordBits))
			c.dense.open(b)[at] = word
			c.dense.counts[b] += uint16(bits.OnesCount64(word))
			c.dense.release(b)
		}
	}
	c.normalize()
	s.Unite(&Set{big: &body{chunks: []chunk{c}, count: uint64(count)}})
}
