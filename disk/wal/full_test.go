package wal

import (
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/vfs"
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

// TestLazyLogEndsWithASyncThatFindsTheDiskFull fails the sync after a refused append. It also covers earlier appends, which may be gone.
func TestLazyLogEndsWithASyncThatFindsTheDiskFull(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", Options{SegmentBytes: 64 << 10, Lazy: true})
	must(t, err)
	must(t, l.Append([]Write{{Group: 1, Entries: []Entry{entry(1, "a")}}}))
	for _, on := range []memfs.OpKind{memfs.OpWrite, memfs.OpSync} {
		fs.Inject(memfs.Fault{On: on, Times: 1, Err: vfs.ErrNoSpace})
		if err := l.Append([]Write{{Group: 1, Entries: []Entry{entry(2, "b")}}}); !errors.Is(err, vfs.ErrNoSpace) {
			t.Fatalf("%s: got %v, want ErrNoSpace", on, err)
		}
	}
	if err := l.Sync(); err == nil {
		t.Error("the first append passes for durable")
	}
}
