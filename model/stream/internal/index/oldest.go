package index

import "weir/model/seqset"

// Oldest finds the oldest messages of many subjects, as when max_msgs_per_subject is lowered. The caller calls Want for each subject, and
// then Step until that reports true. The index must not change meanwhile.
//
// A subject that lists all its messages is answered at once. A large subject keeps only counts (tally.go), so its messages have to be searched
// in the rows of the index. One pass over the rows serves all such subjects.
type Oldest struct {
	index  *Index
	result *seqset.Set
	// wanted holds for each subject ID how many of its messages the pass has yet to find, and wantedTotal is the sum of that.
	wanted      []uint64
	wantedTotal uint64
	nextSeq     uint64 // where the pass goes on
}

// NewOldest starts a search, which adds the sequences that it finds to result.
func (x *Index) NewOldest(result *seqset.Set) *Oldest { return &Oldest{index: x, result: result} }

// oneByOne is the number of messages up to which adding each is faster than copying the list of their subject.
const oneByOne = 2

// Want asks for the first count messages of a subject, which has more. It must precede Step.
func (o *Oldest) Want(id uint32, count uint64) (cost int) {
	messages := o.index.Subjects.Seqs(id)
	switch {
	case messages.tallied != nil:
		if missing := int(id) + 1 - len(o.wanted); missing > 0 {
			o.wanted = append(o.wanted, make([]uint64, missing)...)
		}
		o.wanted[id] = count
		o.wantedTotal += count
	case count > oneByOne:
		oldest := messages.listed.Clone()
		firstUnwanted := messages.listed.Select(count + 1)
		oldest.RemoveRange(firstUnwanted, SeqMax)
		o.result.Unite(&oldest)
		return 2 * SetCost(messages.Len())
	default:
		for rank := range count {
			o.result.Add(messages.listed.Select(rank + 1))
		}
	}
	return 1
}

// Step does one slice of the pass, and reports whether the set is complete.
func (o *Oldest) Step(budget *int) (done bool) {
	for o.wantedTotal > 0 && *budget > 0 {
		seq, ok := o.index.live.Next(o.nextSeq)
		if !ok {
			return true
		}
		chunk := seq / chunkSeqs
		*budget -= o.search(chunk)
		o.nextSeq = (chunk + 1) * chunkSeqs
	}
	return o.wantedTotal == 0
}

// search adds the wanted messages of one chunk to the result. found has a bit for each sequence of the chunk.
func (o *Oldest) search(chunk uint64) (cost int) {
	var found [chunkSeqs / wordBits]uint64
	first := chunk * chunkSeqs
	o.index.pages.ascend(first, first+chunkSeqs-1, func(g group) bool {
		word := (g.first - first) / wordBits
		for bit, id := range g.subjects {
			if int(id) < len(o.wanted) && o.wanted[id] > 0 {
				o.wanted[id]--
				o.wantedTotal--
				found[word] |= 1 << bit
			}
		}
		cost++
		return o.wantedTotal > 0
	})
	o.result.UniteBits(first, found[:])
	return chunkPages + cost
}
