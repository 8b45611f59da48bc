package query

import (
	"fmt"
	"slices"
	"testing"

	"weir/model/jsapi"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
	"weir/model/subject"
)

// newIndex returns an index with one message on each of the subjects k.1.a to k.n.a.
func newIndex(n uint64) *index.Index {
	x := index.New(&jsapi.StreamConfig{Subjects: []string{">"}}, section.NewDirty())
	for seq := uint64(1); seq <= n; seq++ {
		x.Add(seq, fmt.Appendf(nil, "k.%d.a", seq), index.Attrs{})
	}
	return x
}

func TestSearchesStartOverWhenSequencesRestart(t *testing.T) {
	x := newIndex(50)
	r, all := NewReader(x), NewLastSearch([]string{"k.*.*"}, 0, 100)
	var cache Cache
	if r.SearchLast(all, 10) || cache.Last(x, "k.*.b") != 0 {
		t.Fatal("the searches ended early or found too much")
	}
	x.Clear(50)
	x.Restart(0)
	x.Add(1, []byte("k.0.b"), index.Attrs{})
	for !r.SearchLast(all, 10) {
	}
	if seqs, _ := all.Result(); !slices.Equal(seqs, []uint64{1}) || cache.Last(x, "k.*.b") != 1 {
		t.Errorf("found %v and %d", seqs, cache.Last(x, "k.*.b"))
	}
}

func TestCacheIsBounded(t *testing.T) {
	x := newIndex(3 * cacheMax)
	var cache Cache
	for seq := uint64(1); seq <= x.Last(); seq++ {
		if got := cache.Last(x, fmt.Sprintf("k.%d.*", seq)); got != seq || len(cache.searches) > cacheMax {
			t.Fatalf("found %d, want %d; %d searches are cached", got, seq, len(cache.searches))
		}
	}
}

func TestReadsSkipGaps(t *testing.T) {
	x := newIndex(6)
	for _, seq := range []uint64{1, 3, 6} {
		x.Remove(seq)
	}
	r := NewReader(x)
	page, total := r.SubjectCounts("k.*.a", 1, 1)
	before := func(stop uint64) func(index.Meta) bool { return func(m index.Meta) bool { return m.Seq < stop } }
	all := subject.NewPatterns(nil)
	for _, c := range [][3]any{
		{"deleted", r.Deleted(9), "[3 6]"},
		{"deleted, limited", r.Deleted(1), "[3]"},
		{"behind", r.Behind(2), "2"},
		{"count", r.CountFrom("k.*.a", 4), "2"},
		{"subjects", fmt.Sprint(page, total), "[{k.4.a 1}] 3"},
		{"scan to the end", r.Scan(all, 1, 9, before(9)), "6"},
		{"scan, limited", r.Scan(all, 1, 1, before(9)), "2"},
		{"scan, stopped", r.Scan(all, 1, 9, before(4)), "3"},
	} {
		if fmt.Sprint(c[1]) != c[2] {
			t.Errorf("%s: %v, want %s", c[:]...)
		}
	}
}

// TestFirstSearchSeesMessagesBehindItsScan stores two matches during a search: the earlier on a subject that the scan has passed, the later
// on one that it has yet to reach.
func TestFirstSearchSeesMessagesBehindItsScan(t *testing.T) {
	x := newIndex(2 * searchTurnMax)
	for range 16 * searchTurnMax { // so that the scan of subjects ends before the walk over messages
		x.Add(x.Last()+1, []byte("other"), index.Attrs{})
	}
	r, search, first := NewReader(x), FirstOf("k.*.b", 1), x.Last()+1
	if r.Search(search, 1) {
		t.Fatal("the search ended in one step")
	}
	x.Add(first, []byte("k.0.b"), index.Attrs{})
	x.Add(first+1, []byte("k.z.b"), index.Attrs{})
	for !r.Search(search, 1) {
	}
	if search.Result() != first {
		t.Errorf("found %d, want %d", search.Result(), first)
	}
}
