package wal

import (
	"slices"
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/spec/ident"
)

// These tests damage a log twice, so that the first damage must not hide what the second has taken.

// appendEach appends one entry of a size for each group.
func appendEach(t *testing.T, l *Log, index uint64, size int, groups ...ident.Group) {
	t.Helper()
	var writes []Write
	for _, id := range groups {
		writes = append(writes, Write{Group: id, Entries: []Entry{{Term: 1, Index: index, Data: make([]byte, size)}}})
	}
	succeed(t, l.Append(writes), l.SaveMark())
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func expectDamaged(t *testing.T, fs *memfs.FS, id ident.Group) {
	t.Helper()
	found, err := Scan(fs, "wal", nil)
	if err != nil || !slices.ContainsFunc(found.Damaged, func(d Damage) bool { return d.Group == id }) {
		t.Errorf("group %d has lost an entry, but only %v are damaged: %v", id, found.Damaged, err)
	}
}

func TestGoodRecordBetweenTwoDamagesProvesNothing(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", Options{})
	succeed(t, err)
	appendEach(t, l, 1, 100, 1, 2)
	second := l.off
	appendEach(t, l, 2, 100, 2)

	var first record.Place
	_, err = Scan(fs, "wal", func(at record.Place, w Write) {
		if w.Group == 1 {
			first = at
		}
	})
	name := "wal/" + segmentName(first.Segment)
	succeed(t, err, fs.Damage(name, memfs.RotBit, first.Offset), l.f.Truncate(second))
	expectDamaged(t, fs, 2)
}

func TestDamagedTableDoesNotHideAMissingSegment(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", Options{SegmentBytes: 2 * pageBytes})
	succeed(t, err)
	appendEach(t, l, 1, 2500, 1, 2)
	appendEach(t, l, 2, 5000, 1)
	missing := l.id
	appendEach(t, l, 2, 5000, 2)

	table := int64(record.PreambleBytes + record.Size(segmentHeaderBytes))
	succeed(t, fs.Remove("wal/"+segmentName(missing)), fs.Damage("wal/"+segmentName(l.id), memfs.RotBit, table))
	expectDamaged(t, fs, 1)
}

// An append frame lists only the groups of the newest appends, so it explains only the end of a long damaged range.
func TestAppendFrameExplainsOnlyTheRangeThatItLists(t *testing.T) {
	const idle, busy = 1, 2
	for _, reachesBack := range []bool{true, false} {
		fs := memfs.New(memfs.Options{})
		l, _, err := Open(fs, "wal", Options{})
		succeed(t, err)
		appendEach(t, l, 1, 100, idle, busy)
		frames := []int64{l.off}
		appendEach(t, l, 2, 100, idle)
		_, err = Scan(fs, "wal", func(at record.Place, w Write) {
			if w.Group == idle && w.Entries[0].Index == 2 {
				frames = append(frames, at.Offset)
			}
		})
		succeed(t, err)
		for index := range uint64(4) {
			frames = append(frames, l.off)
			appendEach(t, l, 2+index, windowBytes/2, busy)
		}
		appendEach(t, l, 6, 100, busy)

		if !reachesBack {
			frames = frames[len(frames)-1:]
		}
		for _, at := range frames {
			succeed(t, fs.Damage("wal/"+segmentName(l.id), memfs.RotBit, at))
		}
		if reachesBack {
			expectDamaged(t, fs, idle)
		} else if found, err := Scan(fs, "wal", nil); err != nil || len(found.Damaged) > 0 {
			t.Errorf("no record is lost, but %v are damaged: %v", found.Damaged, err)
		}
	}
}
