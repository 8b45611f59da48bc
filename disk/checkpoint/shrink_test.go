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

func TestWholeRewriteNeedsRoomOnlyForTheNewState(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s := newStore(fs, "c")
	large := []Section{filled(1, 8<<20)}
	must(t, s.Write(Update{Index: 1, Put: large}))

	fs.SetCapacity(fs.Used() + fs.Used()/2)
	writes := 0
	fs.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpWrite {
			writes++
		}
	})
	if err := s.Write(Update{Index: 2, Put: large, Whole: true, Rewrite: true}); !errors.Is(err, vfs.ErrNoSpace) || writes > 0 {
		t.Errorf("a state that cannot fit: %v after %d writes", err, writes)
	}

	// The checkpoint after a purge is the one that frees space.
	must(t, s.Write(Update{Index: 3, Put: []Section{filled(1, 100)}, Whole: true, Rewrite: true}))
}

func TestRewriteRemovesTheOldFileDurably(t *testing.T) {
	for _, whole := range []bool{false, true} {
		fs := memfs.New(memfs.Options{})
		s := newStore(fs, "c")
		must(t, s.Write(Update{Index: 1, Put: []Section{{ID: 1, Data: []byte("erased")}}}))

		removed, synced := false, false
		fs.OnOp(func(op memfs.Op) {
			removed = removed || op.Kind == memfs.OpRemove
			synced = synced || removed && op.Kind == memfs.OpSyncDir
		})
		must(t, s.Write(Update{Index: 2, Put: []Section{filled(1, 100)}, Whole: whole, Rewrite: true}))
		if !synced {
			t.Errorf("whole: %t: a power loss can bring the old file back", whole)
		}
	}
}

func TestLackOfDescriptorsForcesNoFurtherRewrite(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s := newStore(fs, "c")
	must(t, s.Write(Update{Index: 1, Put: []Section{filled(1, 100)}}))
	fs.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpRemove {
			fs.Inject(memfs.Fault{On: memfs.OpSyncDir, Times: 1, Err: vfs.ErrExhausted})
		}
	})
	if err := s.Write(Update{Index: 2, Put: []Section{filled(1, 100)}, Whole: true, Rewrite: true}); !errors.Is(err, vfs.ErrExhausted) {
		t.Fatalf("got %v, want ErrExhausted", err)
	}

	generation := s.generation
	must(t, s.Write(Update{Index: 3, Put: []Section{filled(2, 100)}}))
	if s.generation != generation {
		t.Error("the checkpoint was copied, as after a failure of the device")
	}
}
