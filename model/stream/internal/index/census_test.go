package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

// changeSparsely adds or removes messages at random, one or many at a time.
func changeSparsely(x *Index, random *rand.Rand) {
	switch n := random.IntN(200); {
	case n < 120 || x.Len() == 0:
		x.Add(x.Last()+1+uint64(random.IntN(2)*random.IntN(300)), fmt.Appendf(nil, "s.%d.%d", random.IntN(8), random.IntN(8)), Attrs{Time: 1})
	case n < 198:
		seq, _ := x.Live().Next(x.First() + random.Uint64N(x.Last()-x.First()+1))
		x.Remove(max(seq, x.First()))
	case n == 198:
		last, _ := x.Live().Last()
		gone := x.Below(last)
		x.RemoveAll(&gone)
	default:
		x.Clear(x.Last())
	}
}

func TestCensusCountsTheStateAtItsStart(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	x := New(&jsapi.StreamConfig{Subjects: []string{"s.>"}}, section.NewDirty())
	for round := range 2000 {
		filter := []string{">", "s.*.3", "s.2.*", "s.*.*", "s.1.1"}[random.IntN(5)]
		offset, limit := random.IntN(4), 1+random.IntN(40)
		var all []jsapi.SubjectCount
		x.Subjects.Match(filter, func(text string, seqs *Messages) bool {
			all = append(all, jsapi.SubjectCount{Subject: text, Msgs: seqs.Len()})
			return true
		})
		c := x.BeginCensus(filter, offset, limit)
		for done := false; !done; done = c.Step(3) {
			for range random.IntN(4) {
				changeSparsely(x, random)
			}
		}
		if want := all[min(offset, len(all)):min(offset+limit, len(all))]; !slices.Equal(c.Page, want) || c.Total() != len(all) || len(x.censuses) > 0 {
			t.Fatalf("round %d, %s: %v of %d, want %v of %d", round, filter, c.Page, c.Total(), want, len(all))
		}
	}
}

// TestSkippedSequencesTakeNoMemory stores two messages in each page, and loads them from a checkpoint.
func TestSkippedSequencesTakeNoMemory(t *testing.T) {
	config := &jsapi.StreamConfig{}
	x, loaded := New(config, section.NewDirty()), New(config, section.NewDirty())
	for page := range uint64(5) {
		for _, seq := range []uint64{page*pageRows + 1, page*pageRows + pageRows - 1} {
			x.Add(seq, []byte("s"), Attrs{Time: int64(seq - 1), TTL: TTL(seq - 1)}) // the first row is all zero
		}
	}
	l := NewLoader(loaded)
	l.ReadHead(new(fields.NewReader(x.AppendHead(nil))))
	for _, id := range x.Sections(nil) {
		data, _ := x.AppendSection(nil, id, section.Version)
		l.ReadSection(new(fields.NewReader(data)), id, section.VersionTTL)
	}
	if err := l.Finish(); err != nil || loaded.Digest(0) != x.Digest(0) {
		t.Fatalf("the loaded index differs: %v", err)
	}
	for _, x := range []*Index{x, loaded} {
		for seq, ok := x.Live().First(); ok; seq, ok = x.Live().Next(seq + 1) {
			if p := x.pages.find(seq / pageRows); max(cap(p.plain.rows), cap(p.plain.ttls)) > pageRowsMin || x.Time(seq) != int64(seq-1) || x.TTL(seq) != TTL(seq-1) {
				t.Fatalf("message %d has time %d and TTL %d in a page of %d rows", seq, x.Time(seq), x.TTL(seq), cap(p.plain.rows))
			}
		}
	}
}
