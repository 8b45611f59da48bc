package msgstore

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// seqList implements Seqs for an ascending, non-empty list.
type seqList []uint64

func (l seqList) Contains(seq uint64) bool { return slices.Contains(l, seq) }
func (l seqList) Last() (uint64, bool)     { return l[len(l)-1], true }

func (l seqList) Next(from uint64) (uint64, bool) {
	if i, _ := slices.BinarySearch(l, from); i < len(l) {
		return l[i], true
	}
	return 0, false
}

// TestForgottenSetsAreGoneAtOnce interleaves sets, partial tidying and staging, and restarts of the sequences, and then reopens the store.
func TestForgottenSetsAreGoneAtOnce(t *testing.T) {
	for seed := range uint64(30) {
		rng, s := rand.New(rand.NewPCG(seed, 0)), newStore(IndexOptions{BlockBytes: 4 << 10})
		for range 2 * forgettingMax {
			for range 10 {
				s.last++
				s.twin[s.last] = message(rng, s.last)
				s.index.Append(s.twin[s.last])
			}
			restart := rng.IntN(20) == 0
			var gone seqList
			for seq := uint64(1); seq <= s.last; seq++ {
				if restart || seq == 1 || rng.IntN(8) == 0 {
					gone = append(gone, seq)
					delete(s.twin, seq)
				}
			}
			s.index.ForgetSet(gone)
			s.index.StageState(rng.IntN(1 + int(seed)))
			for seq := uint64(1); seq <= s.last; seq++ {
				_, want := s.twin[seq]
				if _, err := s.read(seq); want != (err == nil) {
					t.Fatalf("seed %d: message %d should exist: %t, but reading it gives %v", seed, seq, want, err)
				}
			}
			if restart {
				s.last = 0
			}
		}
		must(t, s.save())
		must(t, s.reopen())
		must(t, s.check())
	}
}

func TestViewSkipsForgottenSetsWithoutTidying(t *testing.T) {
	rng, x := rand.New(rand.NewPCG(1, 0)), NewIndex(IndexOptions{Volatile: true})
	for seq := range uint64(5) {
		x.Append(message(rng, seq+1))
	}
	x.ForgetSet(seqList{1, 3})
	view := x.View()
	if !x.Untidy() {
		t.Error("View has done the work of Tidy")
	}
	x.tidyAll()
	x.ForgetSet(seqList{4})
	taken, _ := view.Take(1 << 30)
	var got []uint64
	for _, m := range taken.Messages {
		got = append(got, m.Seq)
	}
	if want := []uint64{2, 4, 5}; !slices.Equal(got, want) {
		t.Errorf("the view has %v, want %v", got, want)
	}
}
