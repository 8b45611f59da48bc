package wal

import (
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
)

// TestFirstStartsOnAFullDiskLeaveNoDamage repeatedly opens a new log on a disk with room for only part of the initial writes. The failed
// starts acknowledged nothing, so they must not count as damage.
func TestFirstStartsOnAFullDiskLeaveNoDamage(t *testing.T) {
	for room := range int64(300) {
		for more := int64(0); more <= 90; more += 30 {
			fs := memfs.New(memfs.Options{})
			failed := 0
			for i := range int64(3) {
				fs.SetCapacity(1 + room + i*more)
				l, _, err := Open(fs, "wal", Options{SegmentBytes: 64 << 10, Seed: record.Seed{byte(i)}})
				if err != nil {
					failed++
					continue
				}
				must(t, l.Close())
			}
			fs.SetCapacity(0)
			l, found, err := Open(fs, "wal", Options{SegmentBytes: 64 << 10})
			must(t, err)
			must(t, l.Close())
			if found.Incomplete || len(found.Damaged) > 0 {
				t.Fatalf("room for %d bytes, then %d more each time: after %d starts that failed the log is taken for damaged: %q", room, more, failed, found.Notes)
			}
		}
	}
}
