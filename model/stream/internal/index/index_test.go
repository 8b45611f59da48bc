package index

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
)

var testConfig = &jsapi.StreamConfig{Subjects: []string{"s.*"}}

// TestIncrementalCheckpointsReproduceTheIndex saves only the dirty sections after each random change, and loads all that were saved.
func TestIncrementalCheckpointsReproduceTheIndex(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	x, saved := New(testConfig, section.NewDirty()), map[uint64][]byte{}
	for step := range 200 {
		change(random, x, step >= 100)
		for _, id := range x.dirty.Append(nil) {
			delete(saved, id)
			if data, exists := x.AppendSection(nil, id, section.Version); exists {
				saved[id] = data
			}
		}
		x.dirty.Reset()
		if ids := slices.Sorted(maps.Keys(saved)); !slices.Equal(ids, x.Sections(nil)) {
			t.Fatalf("step %d: saved %x, want %x", step, ids, x.Sections(nil))
		}
		loaded := New(testConfig, section.NewDirty())
		l := NewLoader(loaded)
		l.ReadHead(new(fields.NewReader(x.AppendHead(nil))))
		for id, data := range saved { // order-free: sections may arrive in any order
			l.ReadSection(new(fields.NewReader(data)), id, section.Version)
		}
		if err := l.Finish(); err != nil || loaded.Digest(0) != x.Digest(0) || loaded.Subjects.Len() != x.Subjects.Len() {
			t.Fatalf("step %d: the loaded index differs: %v", step, err)
		}
		if step == 99 {
			x.Clear(x.Last())
		}
	}
}

// change adds or removes messages. If annotated is set, new messages have counters and schedules.
func change(random *rand.Rand, x *Index, annotated bool) {
	switch at := x.First() + random.Uint64N(x.Len()+1); random.IntN(8) {
	case 0:
		x.Clear(x.Last() + random.Uint64N(chunkSeqs))
	case 1, 2:
		x.RemoveAll(new(x.Below(at)))
	case 3, 4:
		if seq, ok := x.Live().Next(at); ok {
			x.Remove(seq)
		}
	default:
		subjects := 1 << random.IntN(12)
		for range random.IntN(900) {
			seq := x.Last() + 1
			a := Attrs{Time: int64(seq), Size: SizeOf(random.IntN(2), 9), TTL: TTL(random.IntN(2))}
			if id, _ := x.Add(seq, fmt.Append(nil, "s.", random.IntN(subjects)), a); annotated {
				x.Counters.Insert(seq, counter.Zero())
				x.Schedules.Set(id, timetable.Entry{Seq: seq, Due: 5})
			}
		}
	}
}

func TestExcessIsExactAroundPageBoundaries(t *testing.T) {
	x := New(testConfig, section.NewDirty())
	for seq := uint64(1); seq <= 3*pageRows; seq++ {
		x.Add(seq, []byte("s.a"), Attrs{})
	}
	each := x.Bytes() / x.Len()
	for _, keep := range []uint64{0, 1, 2, pageRows, pageRows + 1, pageRows + 2, 3*pageRows - 1} {
		for _, limits := range [][2]uint64{{keep, math.MaxUint64}, {math.MaxUint64, keep * each}, {math.MaxUint64, (keep+1)*each - 1}} {
			var excess seqset.Set
			x.Excess(limits[0], limits[1], &excess)
			if last, _ := excess.Last(); last != x.Len()-keep || excess.Len() != last {
				t.Errorf("limits %v: %d messages up to %d", limits, excess.Len(), last)
			}
		}
	}
}

func TestScopeNoticesStrays(t *testing.T) {
	x := New(testConfig, section.NewDirty())
	x.Add(1, []byte("s.a"), Attrs{})
	if !x.Scope.SelectsAll("s.>") || x.Scope.SelectsAll("s.a") {
		t.Error("only a filter that covers the configured subjects selects all")
	}
	if x.Configure(&jsapi.StreamConfig{Subjects: []string{"t.*"}}); x.Scope.SelectsAll("t.>") {
		t.Error("a message from before the update is overlooked")
	}
	if x.Configure(testConfig); x.Scope.Observe([]byte("s.b")) || !x.Scope.Observe([]byte("u")) || x.Scope.SelectsAll("s.>") {
		t.Error("a new stray is overlooked")
	}
}

// TestTTLsAroundTheirBound: the value above TTLMax has a meaning of its own.
func TestTTLsAroundTheirBound(t *testing.T) {
	for seconds := int64(TTLMax) - 1; seconds <= int64(TTLMax)+2; seconds++ {
		if got := TTLOf(time.Duration(seconds) * time.Second); int64(got) != min(seconds, int64(TTLMax)) {
			t.Errorf("%d seconds become %d", seconds, got)
		}
	}
}
