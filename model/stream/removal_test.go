package stream

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/seqset"
	"weir/spec/gate"
)

// TestMessagesGoTogetherAsTheyDoOneByOne removes ranges, subjects and random messages from two equal machines, in bulk and singly.
func TestMessagesGoTogetherAsTheyDoOneByOne(t *testing.T) {
	gate.Only(t, "tries many cases")

	random := rand.New(rand.NewPCG(1, 1))
	for round := range 30 {
		subjects := []int{1, 7, 5000}[round%3]
		var twins [2]*Machine
		for i := range twins {
			m, batch := benchMachine(subjects, unlimited())
			var out effect.List
			for range 50 {
				out.Reset()
				m.Apply(m.Applied()+1, batch(benchBatch), &out)
			}
			twins[i] = m
		}
		for range 5 {
			gone := someMessages(random, twins[0])
			twins[0].index.RemoveAll(&gone)
			for seq, ok := gone.First(); ok; seq, ok = gone.Next(seq + 1) {
				twins[1].index.Remove(seq)
			}
			for _, m := range twins { // a new message gets the same id
				var out effect.List
				m.Apply(m.Applied()+1, command.AppendPublish(command.AppendHeader(nil, 1e12, 0), fmt.Appendf(nil, "s.new.%d", m.index.Last()), nil, nil), &out)
			}
			compareSections(t, twins[0], twins[1])
		}
	}
}

// someMessages draws messages of a machine that has some.
func someMessages(random *rand.Rand, m *Machine) seqset.Set {
	gone := m.index.Live().Clone()
	at := 1 + random.Uint64N(m.index.Last())
	switch random.IntN(5) {
	case 0:
		return m.index.Below(at)
	case 1:
		gone.RemoveRange(1, at)
	case 2:
		gone.Remove(at)
	case 3:
		for seq := m.index.First(); seq <= m.index.Last(); seq += 1 + random.Uint64N(4) {
			gone.Remove(seq)
		}
	default:
		gone = m.index.Subjects.Seqs(m.index.SubjectID(m.index.First())).Clone()
	}
	return gone
}

// compareSections compares what two machines have in their checkpoints.
func compareSections(t *testing.T, a, b *Machine) {
	t.Helper()
	if a.Digest() != b.Digest() || a.index.First() != b.index.First() {
		t.Fatalf("the digests are %d and %d, the first messages %d and %d", a.Digest(), b.Digest(), a.index.First(), b.index.First())
	}
	ids := append(a.Sections(nil), b.Sections(nil)...)
	for _, id := range ids {
		x, okX := a.AppendSection(nil, id)
		y, okY := b.AppendSection(nil, id)
		if okX != okY || !bytes.Equal(x, y) {
			t.Fatalf("section %x is %v %d bytes and %v %d bytes", id, okX, len(x), okY, len(y))
		}
	}
	dirty := a.DirtySections(nil)
	restored := New(Options{Account: "A", Name: "S", Config: a.config, Incarnation: 1})
	for _, id := range a.Sections(nil) {
		data, _ := a.AppendSection(nil, id)
		if err := restored.RestoreSection(id, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := restored.Restored(); err != nil || restored.Digest() != a.Digest() || len(dirty) == 0 {
		t.Fatalf("a restored machine differs: %v", err)
	}
}
