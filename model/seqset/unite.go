package seqset

import "slices"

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
