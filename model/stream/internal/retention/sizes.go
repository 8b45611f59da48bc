package retention

import (
	"math"

	"weir/model/seqset"
)

// Storage has to decompress a whole block to learn the size of a message that has left it. So a stream with compression tells the sizes
// along with small removals (effect.Effect.Size). A size of 0 means that it is not known.

// noteSize remembers the size of a message that is about to be removed.
func (r *Remover) noteSize(seq uint64) {
	if r.index.Compressed() && uint64(len(r.sizes)) <= r.index.Few() {
		r.sizes[seq] = uint64(len(r.index.Subject(seq))) + r.index.Size(seq).Bytes()
	}
}

// noteSizes is noteSize for a set, unless that is large.
func (r *Remover) noteSizes(gone *seqset.Set) {
	if !r.index.Compressed() || gone.Len() > r.index.Few() {
		return
	}
	for seq, ok := gone.First(); ok; seq, ok = gone.Next(seq + 1) {
		r.noteSize(seq)
	}
}

// takeSize returns the size of the messages [first, last], and forgets it.
func (r *Remover) takeSize(first, last uint64) uint32 {
	if len(r.sizes) == 0 {
		return 0
	}

	sum := uint64(0)
	for seq := first; seq <= last; seq++ {
		size, known := r.sizes[seq]
		if !known {
			return 0
		}
		delete(r.sizes, seq)
		sum += size
	}
	return uint32(min(sum, math.MaxInt32))
}

func addSizes(a, b uint32) uint32 {
	if a == 0 || b == 0 {
		return 0
	}
	return min(a+b, math.MaxInt32)
}
