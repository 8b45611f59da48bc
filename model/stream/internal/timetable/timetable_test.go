package timetable

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/fields"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

func TestTableAgreesWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table, plain := New(section.NewDirty(), sizeOf), map[uint32]Entry{}
	for range 3000 {
		subject := random.Uint32N(8)
		if random.IntN(4) == 0 {
			table.Remove(subject)
			delete(plain, subject)
		} else { // few distinct values, so that entries recur
			plain[subject] = Entry{Seq: uint64(subject)*2 + 1 + random.Uint64N(2), Due: random.Int64N(6)}
			table.Set(subject, plain[subject])
		}
		all := slices.SortedFunc(maps.Values(plain), func(a, b Entry) int { return cmp.Compare(a.Seq, b.Seq) })
		data, _ := table.AppendSection(nil, 0)
		if got := ReadSection(nil, new(fields.NewReader(data)), 0); !slices.Equal(got, all) {
			t.Fatalf("the section holds %v, want %v", got, all)
		}
		want := slices.DeleteFunc(all, func(e Entry) bool { return e.Due > 2 })
		if got := table.Due(2, 100); !slices.Equal(got, want) {
			t.Fatalf("due: %v, want %v", got, want)
		}
		if table.queue.Len() > 2*8+64 {
			t.Fatalf("the queue has grown to %d", table.queue.Len())
		}
	}
}

// TestRemovedSchedulesAreSkippedInBoundedSteps removes all schedules but the last at once.
func TestRemovedSchedulesAreSkippedInBoundedSteps(t *testing.T) {
	const last = 2*staleMax + 2
	table := New(section.NewDirty(), sizeOf)
	for seq := uint64(1); seq <= last; seq++ {
		table.Set(uint32(seq), Entry{Seq: seq, Due: 1})
	}
	gone := table.seqs.Clone()
	gone.Remove(last)
	table.RemoveAll(&gone, table.Digest().Minus(table.Share(last)))
	for call, want := range [][]Entry{nil, nil, {{Seq: last, Due: 1}}} {
		if got := table.Due(1, 10); !slices.Equal(got, want) {
			t.Fatalf("call %d returns %v, want %v", call, got, want)
		}
	}
}

// TestDigestTellsWhichMessageIsDue also pins the part that checkpoints store.
func TestDigestTellsWhichMessageIsDue(t *testing.T) {
	seen := map[uint64]bool{}
	for seq := uint64(1); seq <= 100; seq++ {
		table := New(section.NewDirty(), sizeOf)
		table.Set(0, Entry{Seq: seq, Due: 5})
		sum := table.Digest()
		if seen[sum.Entries] || sum.Times != digest.Mix(digest.Mix(seq, digest.Salt), 5) {
			t.Fatalf("the schedule at %d has the digest %+v", seq, sum)
		}
		seen[sum.Entries] = true
	}
}

func sizeOf(seq uint64) uint64 { return 30 + seq%7 }
