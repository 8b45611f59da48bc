package index

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"weir/model/fields"
	"weir/model/seqset"
	"weir/model/stream/internal/section"
	"weir/model/subject"
	"weir/spec/gate"
)

// naive is an index, its checkpoint, and a list of the messages that it should have.
type naive struct {
	*testing.T
	x        *Index
	random   *rand.Rand
	subjects int
	messages []Meta
	saved    map[uint64][]byte
	// selection is in progress, and has found selected so far.
	selection *Selection
	selected  seqset.Set
}

const selectedPattern = "s.odd.*"

func (n *naive) add(count int) {
	burst, gaps := 1+n.random.IntN(2)*n.random.IntN(40), n.random.IntN(4) == 0
	m := Meta{Seq: n.x.Last(), Time: n.x.LastTime() + 1}
	for i := range count {
		if i%burst == 0 {
			id := n.random.IntN(1 + n.random.IntN(n.subjects)) // some are rare
			m.Subject = fmt.Sprintf("s.%s.%d", []string{"even", "odd"}[id%2], id)
			m.Time += n.random.Int64N(1e6)
		}
		m.Seq, m.Size = m.Seq+1, n.random.IntN(500)
		if gaps && n.random.IntN(5) == 0 {
			m.Seq += n.random.Uint64N(4) + uint64(n.random.IntN(50)/49*chunkSeqs/2)
		}
		n.x.Add(m.Seq, []byte(m.Subject), Attrs{Time: m.Time, Size: Size(m.Size)})
		n.messages = append(n.messages, m)
		if subject.Matches(m.Subject, selectedPattern) {
			n.selected.Add(m.Seq)
		}
	}
}

func (n *naive) pick() Meta { return n.messages[n.random.IntN(len(n.messages))] }

// remove removes a prefix, a subject or a random share. Messages may be added and removed between the plan and its execution.
func (n *naive) remove(meanwhile int) {
	picked, percent, kind := n.pick(), []int{1, 30, 95}[n.random.IntN(3)], n.random.IntN(4)
	var gone seqset.Set
	for _, m := range n.messages {
		if []bool{m.Seq <= picked.Seq, m.Subject == picked.Subject, n.random.IntN(100) < percent, m == picked}[kind] {
			gone.Add(m.Seq)
		}
	}
	n.x.PlanRemoval(&gone)
	n.x.StepPlan([]int{10, 1000, math.MaxInt}[n.random.IntN(3)])
	n.add(meanwhile)
	early := n.pick().Seq
	n.x.Remove(early)
	gone.Remove(early)
	n.x.RemoveAll(&gone)
	n.x.DropPlan()
	n.x.Reclaim(n.random.IntN(20))
	gone.Add(early)
	n.selected.Subtract(&gone)
	n.messages = slices.DeleteFunc(n.messages, func(m Meta) bool { return gone.Contains(m.Seq) })
}

// save adds the dirty sections to the checkpoint.
func (n *naive) save(version byte) {
	for _, id := range n.x.dirty.Append(nil) {
		delete(n.saved, id)
		if data, exists := n.x.AppendSection([]byte{version}, id, version); exists {
			n.saved[id] = data
		}
	}
	n.x.dirty.Reset()
}

func load(head []byte, sections map[uint64][]byte, slice int, o LoadOptions) (*Index, error) {
	x := New(testConfig, section.NewDirty())
	x.SetSlice(slice)
	l := NewLoader(x)
	l.LoadOptions = o
	l.ReadHead(new(fields.NewReader(head)))
	for id, data := range sections { // order-free: sections may arrive in any order
		r := fields.NewReader(data[1:])
		if l.ReadSection(&r, id, data[0]); !r.Done() {
			return nil, section.ErrMalformed
		}
	}
	return x, l.Finish()
}

func (n *naive) restart(slice int) {
	trust := n.random.IntN(2) == 0
	x, err := load(n.x.AppendHead(nil), n.saved, slice, LoadOptions{Keep: trust, Trust: trust})
	if err != nil || x.Digest(0) != n.x.Digest(0) {
		n.Fatalf("the loaded index differs: %v", err)
	}
	n.x, n.selection = x, nil
}

func all(set *seqset.Set) (seqs []uint64) {
	for seq, ok := set.First(); ok; seq, ok = set.Next(seq + 1) {
		seqs = append(seqs, seq)
	}
	return seqs
}

func (n *naive) check() {
	bySubject := map[string][]uint64{}
	var selected []uint64
	for _, m := range n.messages {
		if got, _ := n.x.Get(m.Seq); got != m {
			n.Fatalf("got %v, want %v", got, m)
		}
		bySubject[m.Subject] = append(bySubject[m.Subject], m.Seq)
		if subject.Matches(m.Subject, selectedPattern) {
			selected = append(selected, m.Seq)
		}
	}
	if n.x.Len() != uint64(len(n.messages)) || n.x.Subjects.Len() != len(bySubject) {
		n.Fatalf("%d messages on %d subjects, want %d on %d", n.x.Len(), n.x.Subjects.Len(), len(n.messages), len(bySubject))
	}
	for _, text := range slices.Sorted(maps.Keys(bySubject)) {
		if n.random.IntN(len(bySubject)) < 10 { // reading a subject tidies it
			n.checkSubject(text, bySubject[text])
		}
	}
	if len(n.messages) > 0 {
		from := n.pick().Seq
		before, _ := slices.BinarySearch(selected, from)
		if got := n.x.CountFrom(selectedPattern, from); got != uint64(len(selected)-before) {
			n.Fatalf("%d matches from %d on, want %d", got, from, len(selected)-before)
		}
	}
	if n.selection == nil {
		n.selected.Clear()
		n.selection = n.x.NewSelection([]string{selectedPattern}, &n.selected)
	}
	if n.selection.Step([]int{3, 50, 100_000}[n.random.IntN(3)]) {
		if n.selection = nil; !slices.Equal(all(&n.selected), selected) {
			n.Fatalf("%d messages are selected, want %d", n.selected.Len(), len(selected))
		}
	}
}

func (n *naive) checkSubject(text string, seqs []uint64) {
	m := n.x.Subjects.Seqs(n.x.Subjects.Find([]byte(text)))
	var want seqset.Set
	for _, seq := range seqs {
		want.Add(seq)
	}
	if !slices.Equal(all(m.Set()), seqs) {
		n.Fatalf("%s has %d messages, want %d", text, m.Set().Len(), len(seqs))
	}
	for range 10 {
		a := seqs[n.random.IntN(len(seqs))] + n.random.Uint64N(3) - 1
		b, rank := []uint64{n.pick().Seq, math.MaxUint64, a}[n.random.IntN(3)], 1+n.random.Uint64N(want.Len())
		type set interface {
			Len() uint64
			Contains(uint64) bool
			Next(uint64) (uint64, bool)
			Prev(uint64) (uint64, bool)
			CountRange(a, b uint64) uint64
			Select(uint64) uint64
		}
		answers := func(s set) string {
			return fmt.Sprint(s.Len(), s.Contains(a), s.CountRange(a, b), s.CountRange(0, a), s.Select(rank),
				fmt.Sprint(s.Next(0)), fmt.Sprint(s.Next(a)), fmt.Sprint(s.Prev(a)), fmt.Sprint(s.Prev(math.MaxUint64)))
		}
		if answers(m) != answers(&want) {
			n.Fatalf("%s at %d, %d and rank %d: got %s, want %s", text, a, b, rank, answers(m), answers(&want))
		}
	}
}

// TestCompactionIsInvisible compares an index with a list, across removals, restarts and the change from one format to the next.
func TestCompactionIsInvisible(t *testing.T) {
	gate.Only(t, "compares many indexes")

	const small, large = 24, 1
	for seed := range uint64(small + large) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			slice, most, rounds := func() int { return []int{1, 2, 16, 300}[random.IntN(4)] }, 300, 40
			if seed >= small {
				slice, most, rounds = func() int { return SliceDefault }, chunkSeqs, 8
			}
			n := &naive{T: t, x: New(testConfig, section.NewDirty()), random: random, subjects: []int{200, 8, 1}[seed%3], saved: map[uint64][]byte{}}
			n.x.SetSlice(slice())
			tallied := false
			for round := range rounds {
				n.add(1 + random.IntN(most))
				tallied = tallied || len(n.x.talliedIn) > 0
				if random.IntN(3) > 0 {
					n.remove(random.IntN(2) * random.IntN(most/10))
				}
				if n.save([]byte{section.Version, section.VersionPacked}[min(3*round/rounds, 1)]); random.IntN(4) == 0 {
					n.restart(slice())
				}
				n.check()
			}
			if !tallied {
				t.Error("no message was ever tallied")
			}
		})
	}
}

func TestManySelectionsAtOnce(t *testing.T) {
	n := &naive{T: t, x: New(testConfig, section.NewDirty()), random: rand.New(rand.NewPCG(7, 0)), subjects: 100}
	n.x.SetSlice(300)
	for range 20 {
		n.add(300)
	}
	patterns := []string{"s.>", selectedPattern}
	for id := range n.subjects {
		patterns = append(patterns, fmt.Sprint("s.*.", id))
	}
	sets := make([]seqset.Set, len(patterns))
	var selections []*Selection
	for i, pattern := range patterns {
		selections = append(selections, n.x.NewSelection([]string{pattern}, &sets[i]))
	}
	n.x.Complete(selections)
	for i, pattern := range patterns {
		var want []uint64
		for _, m := range n.messages {
			if subject.Matches(m.Subject, pattern) {
				want = append(want, m.Seq)
			}
		}
		if !slices.Equal(all(&sets[i]), want) {
			t.Errorf("%s selects %d messages, want %d", pattern, sets[i].Len(), len(want))
		}
	}
}

// TestDamagedSummariesAreRefused flips each bit of a live section. A snapshot from a server with faulty memory must not pass.
func TestDamagedSummariesAreRefused(t *testing.T) {
	n := &naive{T: t, x: New(testConfig, section.NewDirty()), random: rand.New(rand.NewPCG(5, 0)), subjects: 4, saved: map[uint64][]byte{}}
	n.x.SetSlice(16)
	for range 10 {
		n.add(9)
	}
	n.save(section.VersionPacked)
	intact, head, digest, refused := n.saved[section.Live], n.x.AppendHead(nil), n.x.Digest(0), 0
	if len(n.x.talliedIn) == 0 {
		t.Fatal("there is no summary")
	}
	for bit := 8; bit < 8*len(intact); bit++ {
		n.saved[section.Live] = slices.Clone(intact)
		n.saved[section.Live][bit/8] ^= 1 << (bit % 8)
		x, err := load(head, n.saved, 16, LoadOptions{})
		if err != nil || x.Digest(0) != digest {
			refused++
			continue
		}
		n.x, n.selection = x, nil
		n.check() // a range may have become wider, which does no harm
	}
	if refused < 7*len(intact) {
		t.Errorf("only %d of %d flips are refused", refused, 8*len(intact))
	}
}

// fill adds messages on 1,000 subjects in random order, with sizes that vary by up to spread. batch of them share a time.
func fill(x *Index, messages, spread, batch int) {
	random := rand.New(rand.NewPCG(1, 0))
	var subjects [1000][]byte
	for i := range subjects {
		subjects[i] = fmt.Append(nil, "s.", i)
	}
	time := int64(1e18)
	for i := range messages {
		if i%batch == 0 {
			time += random.Int64N(2e6)
		}
		x.Add(x.Last()+1, subjects[random.IntN(len(subjects))], Attrs{Time: time, Size: SizeOf(0, 100+random.IntN(spread))})
	}
}

func heapBytes() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // what earlier tests have left in a sync.Pool survives one collection
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

// TestMemoryForEachMessage has the figures of docs/sizing.md.
func TestMemoryForEachMessage(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages = 4 * chunkSeqs // after so many that the lists of tallies have their usual slack
	for _, c := range []struct {
		spread, batch int
		most          float64
	}{{1, 100, 2.1}, {500, 100, 3.3}, {500, 1, 7.0}} {
		x := New(testConfig, section.NewDirty())
		fill(x, 5*chunkSeqs, c.spread, c.batch)
		before := heapBytes()
		fill(x, messages, c.spread, c.batch)
		each := float64(heapBytes()-before) / messages
		if t.Logf("%+v: %.2f bytes", c, each); each > c.most {
			t.Errorf("that is more than %.1f", c.most)
		}
		runtime.KeepAlive(x)
	}
}

func TestTallyingIsSpreadOverTheNextChunk(t *testing.T) {
	const entry = 1024
	x := New(testConfig, section.NewDirty())
	fill(x, chunkSeqs-1, 1, 100)
	subjects := 0
	for x.Last() < 2*chunkSeqs-entry {
		fill(x, entry, 1, 100)
		before := subjects
		if subjects = int(x.talliedIn[0].Len()); subjects-before > 100 {
			t.Fatalf("%d messages have tallied %d subjects", entry, subjects-before)
		}
	}
	if subjects != x.Subjects.Len() {
		t.Errorf("%d of %d subjects are tallied", subjects, x.Subjects.Len())
	}
	for number, p := range x.pages.in(0) {
		if p.tallied != fullBitmap {
			t.Errorf("page %d keeps marks of its own", number)
		}
	}
}

// TestTallyingThatARestartInterruptsIsSaved guards against a chunk that every later start has to list message by message.
func TestTallyingThatARestartInterruptsIsSaved(t *testing.T) {
	n := &naive{T: t, x: New(testConfig, section.NewDirty()), random: rand.New(rand.NewPCG(1, 0)), saved: map[uint64][]byte{}}
	for _, messages := range []int{chunkSeqs + 1000, 2 * chunkSeqs} {
		fill(n.x, messages, 1, 100)
		n.save(section.VersionPacked)
		n.restart(SliceDefault)
		n.x.dirty.Reset() // as the machine does
	}
	if tallied := int(n.x.talliedIn[0].Len()); tallied != n.x.Subjects.Len() {
		t.Errorf("%d of %d subjects are tallied in the first chunk", tallied, n.x.Subjects.Len())
	}
}

func TestTrustingStartReadsNoTalliedRow(t *testing.T) {
	n := &naive{T: t, x: New(testConfig, section.NewDirty()), saved: map[uint64][]byte{}}
	fill(n.x, 3*chunkSeqs+chunkSeqs/2, 1, 100)
	n.save(section.VersionPacked)
	rows := n.saved[section.Rows|(2*chunkPages+1)]
	rows[len(rows)-1]++ // some messages get another subject
	if _, err := load(n.x.AppendHead(nil), n.saved, SliceDefault, LoadOptions{}); err == nil {
		t.Error("rows that contradict their summary are accepted")
	}
	if x, err := load(n.x.AppendHead(nil), n.saved, SliceDefault, LoadOptions{Trust: true}); err != nil || x.Digest(0) != n.x.Digest(0) {
		t.Errorf("the rows were read: %v", err)
	}
}

// TestSurvivorsKeepOnlyTheirRows leaves one message in each page, as a bucket does in which one key is overwritten all the time.
func TestSurvivorsKeepOnlyTheirRows(t *testing.T) {
	const pages = 100
	n := &naive{T: t, x: New(testConfig, section.NewDirty()), random: rand.New(rand.NewPCG(1, 0)), saved: map[uint64][]byte{}}
	fill(n.x, pages*pageRows, 500, 1)
	n.save(section.VersionPacked)
	var gone seqset.Set
	for seq := uint64(1); seq <= n.x.Last(); seq++ {
		switch m, _ := n.x.Get(seq); {
		case seq%pageRows == 7:
			n.messages = append(n.messages, m)
		case seq/pageRows%2 == 0:
			n.x.Remove(seq)
		default:
			gone.Add(seq)
		}
	}
	n.x.RemoveAll(&gone)
	n.save(section.VersionPacked)
	for range 2 {
		for number := range uint64(pages) {
			if p := n.x.pages.find(number); p.packed != nil || cap(p.plain.rows) > thinPage {
				t.Fatalf("page %d keeps more than its message", number)
			}
		}
		n.check()
		n.restart(SliceDefault)
	}
}
