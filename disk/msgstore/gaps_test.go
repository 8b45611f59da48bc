package msgstore

import (
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

func TestOnlySmallGapsAreRead(t *testing.T) {
	first := Loc{Offset: 100, Size: 50, Seq: 1}
	for _, gap := range []int{-1, 0, gapBytesMax, gapBytesMax + 1} {
		next := Loc{Offset: uint32(150 + gap), Seq: 9}
		got, follows := next.GapAfter(&first)
		if want := gap == 0 || gap == gapBytesMax; follows != want || follows && got != gap {
			t.Errorf("a gap of %d bytes: got %d, %t", gap, got, follows)
		}
	}
}

func TestCorruptGapCostsNoMessageBesideIt(t *testing.T) {
	for _, rot := range []memfs.Rot{memfs.RotBit, memfs.RotZeros, memfs.RotUnreadable} {
		s := newStore(IndexOptions{BlockBytes: 32 << 10})
		for range 50 {
			s.add(make([]byte, 1000))
		}
		inGap, _ := s.index.Lookup(10)
		must(t, errors.Join(s.settle(), s.reopen()))
		must(t, s.fs.Damage("g/msgs/"+FileName(inGap.Block), rot, int64(inGap.Offset)))
		if _, err := s.read(10); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%v: the message in the gap is read with error %v", rot, err)
		}

		before, _ := s.index.Lookup(2)
		after, _ := s.index.Lookup(18)
		var scratch Scratch
		var got []Msg
		s.files.ReadEachWith(&scratch, []Loc{before, after}, func(m Msg, err error) {
			must(t, err)
			got = append(got, m)
		})
		clear(scratch.bytes)
		if len(scratch.bytes) == 0 || len(got) != 2 || !same(got[0], s.twin[2]) || !same(got[1], s.twin[18]) {
			t.Errorf("%v: wrong messages from a read of %d bytes", rot, len(scratch.bytes))
		}
	}
}

func TestALargeMessageBetweenSmallOnesIsNotRead(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 32 << 10})
	for _, size := range []int{1, gapBytesMax, 1, 1, 1, gapBytesMax, gapBytesMax} {
		s.add(make([]byte, size))
	}
	must(t, errors.Join(s.settle(), s.reopen()))

	before, _ := s.index.Lookup(1)
	after, _ := s.index.Lookup(3)
	if !after.Follows(&before) {
		t.Fatal("the average size of the block does not hide the gap")
	}
	var scratch Scratch
	s.files.ReadEachWith(&scratch, []Loc{before, after}, func(_ Msg, err error) { must(t, err) })
	if len(scratch.bytes) > 0 {
		t.Errorf("%d bytes were read for two small messages", len(scratch.bytes))
	}
}

// partsFS opens files that implement vfs.PartReader, as encrypted ones do, and counts the parts that they are asked for.
type partsFS struct {
	vfs.FS
	parts int
}

type partsFile struct {
	vfs.File
	fs *partsFS
}

func (fs *partsFS) Open(name string) (vfs.File, error) {
	file, err := fs.FS.Open(name)
	return partsFile{File: file, fs: fs}, err
}

func (f partsFile) ReadParts(p []byte, parts []vfs.Part, _ *[]byte) (err error) {
	for _, part := range parts {
		err = errors.Join(err, vfs.ReadFull(f, p[:part.Size], part.Off))
		p = p[part.Size:]
		f.fs.parts++
	}
	return err
}

func TestAFileThatCanSkipGapsIsAskedForTheMessagesOnly(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 32 << 10})
	for range 50 {
		s.add(make([]byte, 1000))
	}
	must(t, errors.Join(s.settle(), s.reopen()))

	fs := &partsFS{FS: s.fs}
	before, _ := s.index.Lookup(2)
	after, _ := s.index.Lookup(18)
	var scratch Scratch
	var got []Msg
	NewStableReader(fs, "g/msgs").ReadEachWith(&scratch, []Loc{before, after}, func(m Msg, err error) {
		must(t, err)
		got = append(got, m)
	})
	if len(got) != 2 || !same(got[0], s.twin[2]) || !same(got[1], s.twin[18]) {
		t.Error("wrong messages")
	}
	if fs.parts != 2 || len(scratch.bytes) > 0 {
		t.Errorf("the file was asked for %d parts, and for a range of %d bytes", fs.parts, len(scratch.bytes))
	}
}
