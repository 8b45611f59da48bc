package wal

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/vfs"
)

// TestNoFailedSyncOrOpenLosesAnEntry fails each such call in turn. The log goes on if it can, or is restarted, and at last loses power.
func TestNoFailedSyncOrOpenLosesAnEntry(t *testing.T) {
	faults := []memfs.Fault{
		{On: memfs.OpSync, Err: vfs.ErrNoSpace, Aftermath: memfs.Detached},
		{On: memfs.OpSync, Err: vfs.ErrIO, Aftermath: memfs.Detached | memfs.Partial},
		{On: memfs.OpOpen | memfs.OpCreate | memfs.OpSyncDir, Err: vfs.ErrExhausted},
		{On: memfs.OpRename | memfs.OpRemove, Err: vfs.ErrExhausted},
	}
	for _, fault := range faults {
		for _, lazy := range []bool{false, true} {
			fault.From, fault.Times = 0, 1
			for failed := appendThrough(t, fault, lazy); failed > 0; failed = appendThrough(t, fault, lazy) {
				fault.From = failed + 1
			}
		}
	}
}

// appendThrough returns the number of the call that the fault has failed, or 0.
func appendThrough(t *testing.T, fault memfs.Fault, lazy bool) (failed uint64) {
	options := Options{SegmentBytes: 2 * pageBytes, ReserveBytes: 2 * pageBytes, Lazy: lazy}
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", options)
	must(t, err)
	fs.Inject(fault)
	fs.OnFailure(func(op memfs.Op) { failed = op.Number })

	for index := uint64(1); index <= 12; index++ {
		w := Write{Group: 1, Compact: index - 1, Entries: []Entry{{Term: 1, Index: index, Data: bytes.Repeat([]byte{1}, 3000)}}}
		persist := func() error { return errors.Join(l.Append([]Write{w}), l.Sync()) }
		if err := persist(); err != nil {
			if !Passing(err) {
				fs, options.Seed = fs.Crash(memfs.KeepAll, 0), record.Seed{1}
				l, _, err = Open(fs, "wal", options)
				must(t, err)
			}
			must(t, persist())
		}

		found, err := Scan(fs.Crash(memfs.LoseAll, 0), "wal", nil)
		must(t, err)
		if g := found.Groups; len(g) != 1 || len(g[0].Entries) != 1 || g[0].Entries[0].Index != index {
			t.Fatalf("lazy %v, %v at call %d: entry %d is lost: %v", lazy, fault.Err, failed, index, found.Damaged)
		}
		for more := true; more; {
			more, err = l.PrepareNext(pageBytes)
			more = more && err == nil
		}
	}
	return failed
}

func TestSegmentIsSetAsideOnceADescriptorIsFree(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", Options{SegmentBytes: pageBytes})
	must(t, err)
	for index := uint64(1); len(l.live.segments) <= segmentsKept; index++ {
		must(t, l.Append([]Write{{Group: 1, Entries: []Entry{{Term: 1, Index: index, Data: make([]byte, 1500)}}}}))
	}
	l.live.segments[0].keep = true
	kept := l.path(segmentName(l.live.segments[0].id)) + ".kept"

	fs.Inject(memfs.Fault{On: memfs.OpSyncDir, Err: vfs.ErrExhausted})
	must(t, l.Append([]Write{{Group: 1, Drop: true}}))
	fs.Heal()
	must(t, l.Sync())
	if fs.Crash(memfs.LoseAll, 0).Size(kept) < 0 || len(l.live.segments) != segmentsKept {
		t.Errorf("%d segments are live, and the files are %v", len(l.live.segments), fs.Files("wal"))
	}
}

func TestFailedStartKeepsLazyAppends(t *testing.T) {
	for call := uint64(1); ; call++ {
		fs := memfs.New(memfs.Options{})
		l, _, err := Open(fs, "wal", Options{Lazy: true, SegmentBytes: 4 * pageBytes})
		must(t, err)
		must(t, l.Append([]Write{{Group: 1, Entries: []Entry{{Term: 1, Index: 1, Data: bytes.Repeat([]byte{1}, 3000)}}}}))

		fs = fs.Crash(memfs.KeepAll, 0)
		fs.Inject(memfs.Fault{On: memfs.OpSync, From: fs.Ops() + call, Err: vfs.ErrIO})
		_, _, failure := Open(fs, "wal", Options{Lazy: true, Seed: record.Seed{1}})
		found, err := Scan(fs, "wal", nil)
		if err != nil || len(found.Groups) != 1 {
			t.Fatalf("after %v, the entry is lost (%v)", failure, err)
		}
		if failure == nil {
			return
		}
	}
}

// TestShortageAtTheStartOfASegmentPasses begins a segment in a file that an earlier process has left.
func TestShortageAtTheStartOfASegmentPasses(t *testing.T) {
	faults := []memfs.Fault{
		{On: memfs.OpOpen | memfs.OpCreate, Err: vfs.ErrExhausted, Times: 1},
		{On: memfs.OpSync, Err: vfs.ErrNoSpace, Times: 1},
		{On: memfs.OpWrite, Err: vfs.ErrNoSpace, Times: 1},
	}
	fillingSegment := func(index uint64) []Write {
		return []Write{{Group: 1, Compact: index - 1, Entries: []Entry{{Term: 1, Index: index, Data: make([]byte, 2*pageBytes)}}}}
	}
	for _, fault := range faults {
		fs := memfs.New(memfs.Options{})
		l, _, err := Open(fs, "wal", Options{SegmentBytes: 2 * pageBytes})
		must(t, err)
		for index := uint64(1); index <= 4; index++ {
			must(t, l.Append(fillingSegment(index)))
		}
		must(t, l.Close())
		l, _, err = Open(fs, "wal", Options{SegmentBytes: 2 * pageBytes, Seed: record.Seed{1}})
		must(t, err)

		fs.Inject(fault)
		if err := l.Append(fillingSegment(5)); err != nil && !Passing(err) {
			t.Fatalf("a failed %v ends the log: %v", fault.On, err)
		}
		must(t, l.Sync())
		l.Audit()
		must(t, l.Append(fillingSegment(5)))

		found, err := Scan(fs.Crash(memfs.LoseAll, 0), "wal", nil)
		if err != nil || len(found.Groups) != 1 || found.Groups[0].Entries[0].Index != 5 {
			t.Fatalf("after a failed %v, the entry is lost: %v, %v", fault.On, found.Damaged, err)
		}
	}
}

// TestHeldFilesStopNoAppend lets another program hold files of the log, which Windows then neither renames nor removes.
func TestHeldFilesStopNoAppend(t *testing.T) {
	for name, c := range map[string]struct {
		held     string
		filesMax int
	}{
		"one file":  {held: "wal/" + segmentName(1), filesMax: segmentsKept + 2},
		"all files": {held: "wal/", filesMax: 100},
	} {
		t.Run(name, func(t *testing.T) {
			fs := memfs.New(memfs.Options{})
			l, _, err := Open(fs, "wal", Options{SegmentBytes: 2 * pageBytes})
			must(t, err)
			idleAndCountFiles := func() (files int) {
				for more := true; more; {
					more, err = l.PrepareNext(pageBytes)
					more = more && err == nil
				}
				for _, file := range fs.Files("wal") {
					if strings.HasSuffix(file, segmentSuffix) {
						files++
					}
				}
				return files
			}

			fs.Inject(memfs.Fault{On: memfs.OpRename | memfs.OpRemove, Under: c.held, Err: vfs.ErrExhausted})
			const last = 30
			for index := uint64(1); index <= last; index++ {
				must(t, l.Append([]Write{{Group: 1, Compact: index - 1, Entries: []Entry{{Term: 1, Index: index, Data: make([]byte, 5000)}}}}))
				if index%5 != 0 { // several files are released at a time
					continue
				}
				if files := idleAndCountFiles(); files > c.filesMax {
					t.Fatalf("after %d appends, the log has %d segments", index, files)
				}
			}
			found, err := Scan(fs.Crash(memfs.LoseAll, 0), "wal", nil)
			if err != nil || len(found.Groups) != 1 || found.Groups[0].Entries[0].Index != last {
				t.Fatalf("the last entry is lost: %v, %v", found.Damaged, err)
			}

			fs.Heal()
			if files := idleAndCountFiles(); files != segmentsKept+1 {
				t.Errorf("%d segments are left when no file is held any more", files)
			}
		})
	}
}

// Only a held file is a reason to try the next one. After an I/O error, the next removal could succeed and hide that error.
func TestFailedRemovalOfASegmentStopsTheLog(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	l, _, err := Open(fs, "wal", Options{SegmentBytes: 2 * pageBytes})
	must(t, err)
	const last = 30
	for index := uint64(1); index <= last; index++ {
		must(t, l.Append([]Write{{Group: 1, Entries: []Entry{{Term: 1, Index: index, Data: make([]byte, 5000)}}}}))
	}
	must(t, l.Append([]Write{{Group: 1, Compact: last, Entries: []Entry{{Term: 1, Index: last + 1}}}}))

	fs.Inject(memfs.Fault{On: memfs.OpRemove, Err: vfs.ErrIO, Times: 1})
	for more := true; more && err == nil; {
		more, err = l.PrepareNext(pageBytes)
	}
	if !errors.Is(err, vfs.ErrIO) || !strings.Contains(err.Error(), "remove segment") || len(l.spare.released) < 2 {
		t.Fatalf("got %v with %d released files, want the failed removal of one of several", err, len(l.spare.released))
	}
	if err := l.Append([]Write{{Group: 1, Entries: []Entry{{Term: 1, Index: last + 2}}}}); !errors.Is(err, vfs.ErrIO) {
		t.Errorf("the next append returns %v, want the I/O error", err)
	}
}
