package index

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/seqset"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
	"weir/spec/gate"
)

// twins are an index that removes in bulk and one that removes message by message.
type twins struct {
	bulk, each *Index
	random     *rand.Rand
	subjects   int
	annotated  bool
}

func (w *twins) add(n int) {
	for range n {
		seq, text := w.each.Last()+1+w.random.Uint64N(30), fmt.Appendf(nil, "s.%d", w.random.IntN(w.subjects))
		for _, x := range []*Index{w.bulk, w.each} {
			id, _ := x.Add(seq, text, Attrs{Time: int64(seq), Size: Size(seq % 7), TTL: TTL(seq % 3)})
			if w.annotated {
				x.Counters.Insert(seq, counter.Value{Total: string(text)})
			}
			if w.annotated && seq%3 == 0 {
				x.Schedules.Set(id, timetable.Entry{Seq: seq, Due: int64(seq % 100)})
			}
		}
	}
}

// pick returns each message with a probability in percent.
func (w *twins) pick(percent int) *seqset.Set {
	picked := new(seqset.Set)
	for seq, ok := w.each.live.First(); ok; seq, ok = w.each.live.Next(seq + 1) {
		if w.random.IntN(100) < percent {
			picked.Add(seq)
		}
	}
	return picked
}

func (w *twins) remove(gone *seqset.Set) {
	w.bulk.RemoveAll(gone)
	for seq, ok := gone.First(); ok; seq, ok = gone.Next(seq + 1) {
		w.each.Remove(seq)
	}
}

// observe returns the checkpoint of an index, and the answers to queries. Reading subjects tidies them, so that part is optional.
func observe(x *Index, subjects bool) []byte {
	dirty := x.dirty.Append(nil)
	x.dirty.Reset()
	seen := fmt.Append(x.AppendHead(nil), x.Digest(0), x.Subjects.Len(), x.Counters.Len(), x.Schedules.Due(50, math.MaxInt), dirty)
	for _, id := range slices.Concat(x.Sections(nil), dirty) {
		seen, _ = x.AppendSection(seen, id, section.VersionPacked)
	}
	if subjects {
		x.Subjects.Match("s.*", func(text string, seqs *Messages) bool {
			seen = fmt.Append(seen, text, seqs.Len(), x.Subjects.Last([]byte(text)), x.Schedules.SeqOf(x.Subjects.Find([]byte(text))))
			return true
		})
	}
	return seen
}

// TestPlanningAndTidyingAreInvisible interrupts both at random, and changes the index and the set between a plan and its removal.
func TestPlanningAndTidyingAreInvisible(t *testing.T) {
	for seed := range gate.Sample(t, 30) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := twins{New(testConfig, section.NewDirty()), New(testConfig, section.NewDirty()), random, []int{2, 40, 2000}[seed%3], seed%2 == 0}
		w.bulk.SetSlice(4 << (seed % 5))
		w.each.SetSlice(w.bulk.Slice)
		for round := range 20 {
			w.add(random.IntN(200))
			gone := w.pick([]int{10, 50, 97, 100}[random.IntN(4)])
			w.bulk.PlanRemoval(gone)
			w.bulk.StepPlan(random.IntN(1000))
			if random.IntN(2) == 0 {
				w.add(random.IntN(3))
				early := w.pick(1)
				w.remove(early)
				gone.Subtract(early)
				gone.Subtract(w.pick(2))
				gone.Unite(w.pick(2))
			}
			w.remove(gone)
			w.bulk.DropPlan()
			w.bulk.Reclaim(random.IntN(300))
			if !bytes.Equal(observe(w.bulk, round%4 == 3), observe(w.each, round%4 == 3)) {
				t.Fatalf("seed %d, round %d: the indexes differ", seed, round)
			}
		}
		if w.bulk.Reclaim(math.MaxInt); w.bulk.Reclaimable() || w.bulk.Subjects.index.Len() != w.each.Subjects.Len() {
			t.Fatalf("seed %d: garbage remains", seed)
		}
	}
}

// TestLastsInSteps compares both ways of searching with the subjects' own sets.
func TestLastsInSteps(t *testing.T) {
	for _, subjects := range []int{1, 10, 300} {
		w := twins{New(testConfig, section.NewDirty()), New(testConfig, section.NewDirty()), rand.New(rand.NewPCG(1, 0)), subjects, false}
		for seq := uint64(1); seq < 3*pageRows; seq++ { // full pages
			w.each.Add(seq, fmt.Appendf(nil, "s.%d", int(seq)*subjects/(3*pageRows)), Attrs{})
		}
		w.add(500)
		var want []uint64
		w.each.Subjects.All(func(text string, _ *Messages) bool {
			want = append(want, w.each.Subjects.Last([]byte(text)))
			return true
		})
		lasts, steps := w.each.NewLasts(nil, w.each.Live()), 1
		for !lasts.Step(2) {
			steps++
		}
		if slices.Sort(want); !slices.Equal(lasts.Seqs(), want) || steps < min(subjects, 5) {
			t.Errorf("%d subjects: got %v in %d steps, want %v", subjects, lasts.Seqs(), steps, want)
		}
	}
}
