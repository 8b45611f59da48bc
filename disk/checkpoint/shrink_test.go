package checkpoint

import (
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/vfs"
)

func TestUpdateThatDeletesMostOfTheStateShrinksTheFile(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s := NewStore(fs, "c", 1, record.NewSource(record.Seed{}))
	err := errors.Join(
		s.Write(Update{Index: 1, Put: []Section{{ID: 1, Data: []byte("head")}, {ID: 2, Data: make([]byte, 1<<20)}}}),
		s.Write(Update{Index: 2, Delete: []uint64{2}}),
	)
	if files := fs.Files("c"); err != nil || len(files) != 1 || fs.Size(files[0]) > 1<<10 {
		t.Errorf("%v take %d bytes: %v", files, fs.Used(), err)
	}
}

func TestRewriteThatCannotFitLeavesTheFreeSpaceAlone(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s := NewStore(fs, "c", 1, record.NewSource(record.Seed{}))
	if err := s.Write(Update{Index: 1, Put: []Section{{ID: 1, Data: make([]byte, 1<<20)}}}); err != nil {
		t.Fatal(err)
	}

	used, peak := fs.Used(), int64(0)
	fs.SetCapacity(used + used/2)
	fs.OnOp(func(memfs.Op) { peak = max(peak, fs.Used()) })
	if err := s.Write(Update{Index: 2, Rewrite: true}); !errors.Is(err, vfs.ErrNoSpace) || peak > used {
		t.Errorf("got %v after growing from %d to %d bytes", err, used, peak)
	}
	if err := s.Write(Update{Index: 2}); err != nil {
		t.Error(err)
	}
}
