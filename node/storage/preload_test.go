package storage

import (
	"path"
	"reflect"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
)

// TestPreloadDoesNotChangeWhatIsRecovered fails each call of the preload in turn, and at last none.
func TestPreloadDoesNotChangeWhatIsRecovered(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: 5, Entries: entries(1, 9)}, {Group: 6, Entries: entries(1, 3)}}}))
	save(t, s, 5, 4)
	save(t, s, 7, 2) // it has no log
	must(t, s.Close())
	for failing, calls := uint64(1), uint64(1); failing <= calls+1; failing++ {
		disk := fs.Crash(memfs.KeepAll, 0)
		readLater := 0
		var memory counted
		beside := atOnce(func(work func()) {
			before := disk.Ops()
			disk.Inject(memfs.Fault{On: memfs.OpRead | memfs.OpList | memfs.OpOpen, From: before + failing, To: before + failing, Err: vfs.ErrIO})
			work()
			calls = max(calls, disk.Ops()-before)
			disk.Heal()
			disk.OnOp(func(op memfs.Op) {
				if op.Kind == memfs.OpRead && path.Base(path.Dir(op.Name)) == "checkpoint" {
					readLater++
				}
			})
		})
		s, got, err := Open(disk, "data", Options{Beside: beside, Memory: &memory})
		must(t, err)
		if _, want := open(t, fs.Crash(memfs.KeepAll, 0)); !reflect.DeepEqual(got, want) {
			t.Fatalf("call %d: recovered %+v, want %+v", failing, got, want)
		}
		if failing > calls && (readLater > 0 || memory == 0) {
			t.Errorf("checkpoints were read into %d allocated bytes, and %d more times", memory, readLater)
		}
		save(t, s, 5, 9)
		must(t, s.Close())
		if _, groups := open(t, disk); groups[0].Checkpoint.Index != 9 {
			t.Errorf("call %d: the next checkpoint is lost: %+v", failing, groups[0])
		}
	}
}

// atOnce is a Runner that does the work before Go returns.
type atOnce func(work func())

func (run atOnce) Go(work func()) { run(work) }
func (atOnce) Wait()              {}

// counted is an allocator that counts bytes.
type counted int

func (c *counted) Allocate(bytes int) []byte {
	*c += counted(bytes)
	return make([]byte, bytes)
}
