package wal

import (
	"errors"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

// directDisk claims that writes to its new files bypass the cache.
type directDisk struct{ vfs.FS }

type directFile struct {
	vfs.File
	vfs.Allocator
}

func (directFile) WriteUncached() bool { return true }

func (d directDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	allocator, _ := f.(vfs.Allocator)
	return directFile{f, allocator}, err
}

// lateRunner does its work only when it is waited for, which is the latest moment at which another processor may do it.
type lateRunner struct {
	work   func()
	before func()
	runs   int
}

func (r *lateRunner) Go(work func()) { r.work = work }

func (r *lateRunner) Wait() {
	if r.before != nil {
		r.before()
	}
	r.work()
	r.runs++
}

// growLog appends entries of one size until the log has five segments or fails. unfilled counts the appends after the first segment that
// had to write to new space.
func growLog(t *testing.T, disk vfs.FS, beside Runner, bytes int) (l *Log, last uint64, unfilled int, err error) {
	t.Helper()
	l, _, err = Open(disk, "wal", Options{SegmentBytes: 4 << 20, ReserveBytes: 256 << 10, Beside: beside})
	must(t, err)
	for l.Stats().Segments < 5 {
		id, filled := l.id, l.filled
		if err = l.Append([]Write{{Group: 1, Entries: []Entry{entry(last+1, strings.Repeat("x", bytes))}}}); err != nil {
			break
		}
		last++
		if l.id == id && l.Stats().Segments > 1 && l.filled > filled {
			unfilled++
		}
		_ = l.Secure() // the next append reports a failure
	}
	return l, last, unfilled, err
}

func TestGrowingLogFillsItsNextSegmentBesideSmallAppends(t *testing.T) {
	_, _, inTurn, err := growLog(t, memfs.New(memfs.Options{}), &lateRunner{}, 4<<10)
	must(t, err)
	fs := memfs.New(memfs.Options{})
	l, last, beside, err := growLog(t, directDisk{fs}, &lateRunner{}, 4<<10)
	must(t, err)
	if inTurn == 0 || 4*beside > inTurn {
		t.Errorf("%d appends have waited for zeros, against %d on a disk without direct writes", beside, inTurn)
	}

	must(t, l.Close())
	_, found, err := Open(fs, "wal", growing)
	must(t, err)
	if got := len(found.Groups[0].Entries); got != int(last) || len(found.Notes) > 0 {
		t.Errorf("recovered %d of %d entries, with the notes %v", got, last, found.Notes)
	}
}

func TestLargeAppendsGetNoZerosBesideThem(t *testing.T) {
	runner := &lateRunner{}
	_, _, _, err := growLog(t, directDisk{memfs.New(memfs.Options{})}, runner, len(zeros)/fillRatio)
	if must(t, err); runner.runs > 0 {
		t.Errorf("zeros were written beside %d appends", runner.runs)
	}
}

func TestFailedZerosStopTheLogUnlessTheyLackedSpace(t *testing.T) {
	for failure, want := range map[error]error{vfs.ErrIO: vfs.ErrIO, vfs.ErrNoSpace: nil} {
		fs := memfs.New(memfs.Options{})
		runner := &lateRunner{}
		runner.before = func() {
			fs.Inject(memfs.Fault{On: memfs.OpWrite, Err: failure, Times: 1})
			runner.before = nil
		}
		if _, _, _, err := growLog(t, directDisk{fs}, runner, 4<<10); runner.runs == 0 || !errors.Is(err, want) {
			t.Errorf("after %v, the appends end with %v, want %v", failure, err, want)
		}
	}
}
