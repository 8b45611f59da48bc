package msgstore

import (
	"math"
	"slices"
)

// Seqs is an immutable set of sequences.
type Seqs interface {
	Contains(seq uint64) bool
	// Next returns the smallest sequence >= from, and Last the largest of all.
	Next(from uint64) (seq uint64, ok bool)
	Last() (seq uint64, ok bool)
}

// forgetting is a set of dropped messages. Those from next on are not yet marked in their blocks.
type forgetting struct {
	seqs       Seqs
	next, last uint64
}

// forgettingMax bounds the sets that wait for Tidy, because each lookup consults them.
const forgettingMax = 16

// ForgetSet drops many messages in constant time, ignoring missing ones. Tidy updates their blocks.
func (x *Index) ForgetSet(seqs Seqs) {
	f := forgetting{seqs: seqs}
	f.last, _ = seqs.Last()
	if len(x.forgetting) < forgettingMax {
		x.forgetting = append(x.forgetting, f)
	} else {
		x.mark(&f, math.MaxInt)
	}
}

// Untidy reports whether Tidy has work.
func (x *Index) Untidy() bool { return len(x.forgetting) > 0 }

// Tidy marks up to budget messages that ForgetSet has dropped.
func (x *Index) Tidy(budget int) {
	for x.Untidy() {
		if budget = x.mark(&x.forgetting[0], budget); budget == 0 {
			return
		}
		x.forgetting = slices.Delete(x.forgetting, 0, 1)
	}
}

// tidyAll must precede any use of the blocks' marks and counts as a description of the stream.
func (x *Index) tidyAll() { x.Tidy(math.MaxInt) }

// mark continues f and returns the rest of the budget. If that is positive, f is complete.
func (x *Index) mark(f *forgetting, budget int) int {
	for seq, ok := f.seqs.Next(f.next); ok && budget > 0; seq, ok = f.seqs.Next(f.next) {
		x.Forget(seq)
		f.next = seq + 1
		budget--
	}
	return budget
}

// forgotten reports whether a message is in a set that waits for Tidy.
func (x *Index) forgotten(seq uint64) bool { return anyContains(x.forgetting, seq) }

func anyContains(sets []forgetting, seq uint64) bool {
	for i := range sets {
		if sets[i].seqs.Contains(seq) {
			return true
		}
	}
	return false
}

// restartsAt reports whether a new message reuses the range of sequences of a block or of a waiting set.
func (x *Index) restartsAt(seq uint64) bool {
	n := len(x.blocks)
	return n > 0 && seq <= x.blocks[n-1].Last || slices.ContainsFunc(x.forgetting, func(f forgetting) bool { return seq <= f.last })
}
