package dedup

import (
	"errors"
	"fmt"
	"testing"

	"weir/model/fields"
	"weir/model/stream/internal/section"
)

func TestLongerDurationDoesNotReviveIDs(t *testing.T) {
	w, key := New(section.NewDirty()), ByID([]byte("x"))
	w.SetDuration(10, 0)
	w.Insert(key, 1, 0)
	w.SetDuration(100, 10)
	if _, found := w.Find(key, 10); found {
		t.Error("an expired ID is a duplicate again")
	}
}

// TestLoaderIgnoresEvictedEntries combines a new head with chunks that were written before an eviction.
func TestLoaderIgnoresEvictedEntries(t *testing.T) {
	w := New(section.NewDirty())
	w.SetDuration(5000, 0)
	for i := range 2*chunkLen + 1 {
		w.Insert(Identify(fmt.Append(nil, i/2), fmt.Append(nil, i), i%2 == 0), uint64(i+1), int64(i))
	}
	var l Loader
	for _, id := range w.Sections(nil) {
		data, _ := w.AppendSection(nil, section.Chunk(id), section.VersionChecksums)
		l.ReadSection(new(fields.NewReader(data)), section.Chunk(id), section.VersionChecksums)
	}
	if evicted := w.Evict(5009, EntriesMax); evicted != 10 {
		t.Fatalf("%d entries were evicted", evicted)
	}
	l.ReadHead(new(fields.NewReader(w.AppendHead(nil))))
	loaded := New(section.NewDirty())
	if err := l.Finish(loaded); err != nil || loaded.Digest() != w.Digest() {
		t.Errorf("the loaded window differs: %v", err)
	}
	delete(l.chunks, 1)
	if err := l.Finish(New(section.NewDirty())); !errors.Is(err, section.ErrMalformed) {
		t.Errorf("a missing chunk gives %v", err)
	}
}
