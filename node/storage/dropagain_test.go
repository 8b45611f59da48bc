package storage

import (
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/event"
)

func TestDropIsFinishedAfterAPassingError(t *testing.T) {
	for _, refused := range []memfs.OpKind{memfs.OpRename, memfs.OpRemove, memfs.OpSyncDir} {
		fs := memfs.New(memfs.Options{})
		s, _ := open(t, fs)
		save(t, s, 3, 1)

		fs.Inject(memfs.Fault{On: refused, Err: vfs.ErrExhausted})
		again := event.Op{Kind: event.Drop, Group: 3, Again: true}
		for _, op := range []event.Op{{Kind: event.Drop, Group: 3, Reap: true}, again} {
			if err := do(t, s, op); !vfs.Retriable(err) {
				t.Fatalf("%v is refused: got %v, want a passing error", refused, err)
			}
		}

		fs.Heal()
		must(t, do(t, s, again))
		fs = fs.Crash(memfs.LoseAll, 0)
		if left := append(fs.Files("data/groups"), fs.Files("data/"+quarantineDir)...); len(left) > 0 {
			t.Errorf("%v was refused: %v are left", refused, left)
		}
	}
}

func TestRepeatedDropSparesAGroupThatIsBack(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	save(t, s, 3, 1)
	fs.Inject(memfs.Fault{On: memfs.OpRename, Err: vfs.ErrExhausted, Times: 1})
	if err := do(t, s, event.Op{Kind: event.Drop, Group: 3, Reap: true}); !vfs.Retriable(err) {
		t.Fatalf("got %v, want a passing error", err)
	}

	save(t, s, 3, 2)
	must(t, do(t, s, event.Op{Kind: event.Drop, Group: 3, Again: true}))
	if len(fs.Files("data/groups")) == 0 {
		t.Error("the files of the new replica are gone")
	}
}

func TestFailureToSetAGroupAsidePromisesNoFurtherAttempt(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	save(t, s, 3, 1)
	fs.Inject(memfs.Fault{On: memfs.OpRename, Err: vfs.ErrExhausted, Times: 1})

	asides := []event.Aside{{Group: 3, Dir: event.AsideDir("today-3")}}
	if err := do(t, s, event.Op{Kind: event.Drop, Group: 3, Asides: asides}); err == nil || vfs.Retriable(err) {
		t.Fatalf("got %v, want an error that does not count as passing", err)
	}
}

func TestRepeatedDropSucceedsIfTheQuarantinedFilesAreGone(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	save(t, s, 3, 1)
	fs.Inject(memfs.Fault{On: memfs.OpRemove, Err: vfs.ErrExhausted})
	if err := do(t, s, event.Op{Kind: event.Drop, Group: 3, Reap: true}); !vfs.Retriable(err) {
		t.Fatalf("got %v, want a passing error", err)
	}

	fs.Heal()
	must(t, fs.Rename("data/"+quarantineDir+"/3", "data/elsewhere")) // as an operator may do
	must(t, do(t, s, event.Op{Kind: event.Drop, Group: 3, Again: true}))
	if len(s.shard(3).undropped) > 0 {
		t.Error("the removal is kept for another attempt")
	}
}
