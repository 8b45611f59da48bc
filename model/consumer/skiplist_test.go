package consumer

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"weir/model/seqset"
)

// scattered returns n ascending sequences, each at most a step after the one before.
func scattered(random *rand.Rand, n int, step uint64) (seqs []uint64) {
	for seq := uint64(0); len(seqs) < n; seqs = append(seqs, seq) {
		seq += 1 + random.Uint64N(step)
	}
	return seqs
}

func TestLongSkipListAgreesWithASlice(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, step := range []uint64{1, 3, 100, 200_000} {
		want := scattered(random, 70_000, step)
		l := newSkipList(want[100:])
		l.add(want[:100])
		check := func(after string, l *skipList) {
			t.Helper()
			if got := l.all(nil); !slices.Equal(got, want) || l.live != len(want) || l.hash != newSkipList(want).hash {
				t.Fatalf("with steps of %d, the list has %d sequences and counts %d after %s, want %d", step, len(got), l.live, after, len(want))
			}
		}
		check("its creation", &l)

		for _, n := range []int{3, 5000, 100_000} {
			var removed seqset.Set
			for _, seq := range scattered(random, n, 2*step) {
				removed.Add(seq)
			}
			prepared := skipRemainder{source: &l}
			for !prepared.step(&removed, new(1000)) {
			}
			check("the preparation of a removal", &l)

			want = slices.DeleteFunc(want, removed.Contains)
			l.removeAll(&removed)
			check("a removal", &l)
			check("a prepared removal", &prepared.kept)
		}

		l.dropBelow(want[1000])
		l.remove(want[len(want)-1])
		want = want[1000 : len(want)-1]
		check("a purge", &l)
	}
}

// One write to a bucket takes a message from the lists of all watchers, in one step on every replica.
func TestForkOfAMillionKeysLosesOneCheaply(t *testing.T) {
	seqs := scattered(rand.New(rand.NewPCG(1, 2)), 1<<20, 3)
	record := newSkipList(seqs)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fork := record.clone()
	record.remove(seqs[1000])
	fork.remove(seqs[2000])
	runtime.ReadMemStats(&after)

	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > uint64(len(seqs)) {
		t.Errorf("%d bytes were allocated, want at most one for each key", bytes)
	}
	if !fork.has(seqs[1000]) || !record.has(seqs[2000]) {
		t.Error("one list has lost the other's message")
	}
}
