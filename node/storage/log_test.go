package storage

import (
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/wal"
	"weir/node/event"
)

func TestShedLogLeavesTheNextStartLessToRead(t *testing.T) {
	const segmentBytes, appends, group = 16 << 10, 40, 16
	for _, lazy := range []bool{false, true} {
		fs := memfs.New(memfs.Options{})
		s, _, err := Open(fs, "data", Options{Log: wal.Options{SegmentBytes: segmentBytes, Lazy: lazy}})
		must(t, err)
		persist := func(w wal.Write) { must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{w}})) }
		for i := range uint64(appends) {
			persist(wal.Write{Group: group, Entries: []wal.Entry{{Term: 1, Index: i + 1, Data: []byte(strings.Repeat("x", segmentBytes/4))}}})
		}
		persist(wal.Write{Group: group, Compact: appends - 1})
		s.ShedLog()
		must(t, s.Close())
		found, err := wal.Scan(fs, "data/"+logDir, nil)
		must(t, err)
		if len(found.Segments) > 2 || len(found.Groups) != 1 || len(found.Groups[0].Entries) != 1 {
			t.Errorf("lazy %v: a start reads %d segments, and finds %d groups", lazy, len(found.Segments), len(found.Groups))
		}
	}
}
