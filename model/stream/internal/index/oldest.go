package index

import "weir/model/seqset"

// Oldest adds the oldest messages of many subjects to a set. Those that are tallied take one pass over the rows, in steps, however many
// subjects there are. The index must not change between the calls.
type Oldest struct {
	index *Index
	into  *seqset.Set
	// wanted holds for each subject ID how many of its messages the pass has yet to find, and total is the sum of that.
	wanted []uint64
	total  uint64
	at     uint64 // where the pass goes on
}

// NewOldest starts a search.
func (x *Index) NewOldest(into *seqset.Set) *Oldest { return &Oldest{index: x, into: into} }

// oneByOne is the number of messages up to which adding each is faster than copying the list of their subject.
const oneByOne = 2

// Want asks for the first count messages of a subject, which has more. It must precede Step.
func (o *Oldest) Want(id uint32, count uint64) (cost int) {
	m := o.index.Subjects.Seqs(id)
	switch {
	case m.tallied != nil:
		if missing := int(id) + 1 - len(o.wanted); missing > 0 {
			o.wanted = append(o.wanted, make([]uint64, missing)...)
		}
		o.wanted[id] = count
		o.total += count
	case count > oneByOne:
		oldest := m.listed.Clone()
		oldest.RemoveRange(m.listed.Select(count+1), SeqMax)
		o.into.Unite(&oldest)
		return 2 * SetCost(m.Len())
	default:
		for rank := range count {
			o.into.Add(m.listed.Select(rank + 1))
		}
	}
	return 1
}

// Step does one slice of the pass, and reports whether the set is complete.
func (o *Oldest) Step(budget *int) (done bool) {
	for o.total > 0 && *budget > 0 {
		seq, ok := o.index.live.Next(o.at)
		if !ok {
			return true
		}
		*budget -= o.search(seq / chunkSeqs)
		o.at = (seq/chunkSeqs + 1) * chunkSeqs
	}
	return o.total == 0
}

func (o *Oldest) search(chunk uint64) (cost int) {
	var found [chunkSeqs / wordBits]uint64
	first := chunk * chunkSeqs
	o.index.pages.ascend(first, first+chunkSeqs-1, func(g group) bool {
		for bit, id := range g.subjects {
			if int(id) < len(o.wanted) && o.wanted[id] > 0 {
				o.wanted[id]--
				o.total--
				found[(g.first-first)/wordBits] |= 1 << bit
			}
		}
		cost++
		return o.total > 0
	})
	o.into.UniteBits(first, found[:])
	return chunkPages + cost
}
