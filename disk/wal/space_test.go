package wal

import (
	"math"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

const testReserve = 16 << 10

var growing = Options{SegmentBytes: 16 * testReserve, ReserveBytes: testReserve}

// appendKiB appends an entry of a KiB as its owner would, and gives up all earlier ones.
func appendKiB(t *testing.T, l *Log, index uint64) {
	t.Helper()
	must(t, l.Append([]Write{{Group: 1, Entries: []Entry{entry(index, strings.Repeat("x", 1<<10))}, Compact: index - 1}}))
	must(t, l.Secure())
}

func TestSegmentsFollowTheLoad(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", growing)
	must(t, err)
	const least = 2*testReserve + pageBytes + 2*markSlotBytes // the first segment, the next with a page for its table, and the mark
	if fs.Used() != least {
		t.Errorf("a new log takes %d bytes, want %d", fs.Used(), least)
	}
	const last = 1000
	for index := uint64(1); index <= last; index++ {
		appendKiB(t, l, index)
		if l.Room() < testReserve || l.FileBytes() != fs.Used()-2*markSlotBytes {
			t.Fatalf("entry %d: room for %d bytes; counts files of %d bytes, the disk %d", index, l.Room(), l.FileBytes(), fs.Used())
		}
	}
	if l.SegmentBytes() != growing.SegmentBytes || l.Stats().Segment > 9 {
		t.Errorf("under load segment %d has %d bytes", l.Stats().Segment, l.SegmentBytes())
	}
	must(t, l.Trim())
	appendKiB(t, l, last+1)
	must(t, l.Shed())
	if fs.Used() != least+2*pageBytes {
		t.Errorf("a trimmed log takes %d bytes, want %d", fs.Used(), least+2*pageBytes)
	}
	must(t, l.Close())
	_, found, err := Open(fs, "wal", Options{SegmentBytes: growing.SegmentBytes}) // as a release without a reserve does
	must(t, err)
	if len(found.Groups) != 1 || found.Groups[0].Entries[0].Index != last+1 || len(found.Notes) > 0 {
		t.Errorf("recovered %+v", found)
	}
}

// withoutAllocation hides that the files of a disk are vfs.Allocators.
type withoutAllocation struct{ vfs.FS }

func (w withoutAllocation) Create(name string) (vfs.File, error) {
	f, err := w.FS.Create(name)
	return struct{ vfs.File }{f}, err
}

func TestRoomIsSafeFromAnotherWriter(t *testing.T) {
	for before := uint64(0); before < 100; before += 7 {
		fs := memfs.New(memfs.Options{})
		var disk vfs.FS = fs
		if before%2 == 1 {
			disk = withoutAllocation{fs}
		}
		l, _, err := Open(disk, "wal", growing)
		must(t, err)
		index := uint64(1)
		for ; index <= before; index++ {
			appendKiB(t, l, index)
		}
		fs.SetCapacity(fs.Used())
		fs.SetRival(math.MaxInt64)
		for room := l.Room(); room > 2<<10; room -= 1200 { // with its frames
			if index%5 == 0 {
				must(t, l.Trim())
				must(t, l.Close())
				l, _, err = Open(disk, "wal", growing)
				must(t, err)
				room = min(room, testReserve)
			}
			appendKiB(t, l, index)
			index++
		}
	}
}
