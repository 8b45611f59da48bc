package storage

import (
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/node/event"
)

func TestRemovedBlocksStayIfTheFileSystemCannotFreeThem(t *testing.T) {
	leader, follower := newCopyWithLargeBlocks(t), newCopyWithLargeBlocks(t)
	follower.store(1000)
	leader.store(2000)
	leader.forget(func(seq uint64) bool { return seq <= 1500 })
	must(t, errors.Join(follower.save(), leader.save()))
	p := leader.pin()

	order := event.Snapshot{Pin: p.Pin, Manifest: p.Manifest, Part: event.SectionsPart, Max: int(p.Manifest.Bytes)}
	must(t, follower.stage(leader, order).Err)
	sections := order
	sections.Data = leader.op(event.ReadPart, order).Data
	must(t, follower.op(event.StagePart, sections).Err)
	removed := follower.stage(leader, order).Staged.Removed
	if removed == 0 {
		t.Fatal("no block counts as removed")
	}

	order.FreeRemoved = true
	follower.fs.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/" + GroupDir(theGroup) + "/" + blocksDir, Err: errors.ErrUnsupported})
	if done := follower.stage(leader, order); done.Err != nil || done.Staged.Removed != removed {
		t.Errorf("%d of %d removed blocks still take space: %v", done.Staged.Removed, removed, done.Err)
	}

	follower.fs.Heal()
	if done := follower.stage(leader, order); done.Err != nil || done.Staged.Removed != 0 {
		t.Errorf("%d removed blocks are left on a file system that can free them: %v", done.Staged.Removed, done.Err)
	}
}

// A follower has the leader verify each block of a snapshot before it gives up its replica.
func TestVerificationOfASnapshotFailsOnlyForCorruptOrUnknownBlocks(t *testing.T) {
	c := newCopy(t, 1)
	c.store(40)
	c.index.SealTail()
	c.store(1)
	c.forget(func(seq uint64) bool { return seq == 41 }) // the last block stays in the checkpoint, without a live message
	must(t, c.save())
	p := c.pin()

	loc, _ := c.index.Lookup(1)
	file, err := c.fs.Open("data/" + GroupDir(theGroup) + "/" + blocksDir + "/" + msgstore.FileName(loc.Block))
	must(t, err)
	_, err = file.WriteAt([]byte("rot"), int64(loc.Offset+loc.Size/2))
	must(t, errors.Join(err, file.Close()))

	want := map[uint64]error{0: msgstore.ErrCorrupt, p.Manifest.Blocks: event.ErrUnpinned}
	for position := range p.Manifest.Blocks + 1 {
		if err := c.op(event.ReadPart, event.Snapshot{Pin: p.Pin, Verify: true, Offset: position}).Err; !errors.Is(err, want[position]) {
			t.Errorf("position %d of %d: got %v, want %v", position, p.Manifest.Blocks, err, want[position])
		}
	}
}

// The follower's refused blocks take every byte that becomes free, and it is offered snapshots that do not fit before the one that helps.
func TestFullFollowerReceivesTheSnapshotOfAPurge(t *testing.T) {
	const size = 64 << 10
	for name, kept := range map[string]uint64{"all": 0, "all but the newest": 100} {
		t.Run(name, func(t *testing.T) {
			leader, follower := newCopyWithLargeBlocks(t), newCopyWithLargeBlocks(t)
			follower.s.options.SnapshotReserveBytes = size
			follower.s.openReserves()
			follower.store(3000)
			leader.store(6000)
			must(t, errors.Join(follower.save(), leader.save()))
			follower.fs.SetCapacity(follower.fs.Used())

			for p, attempt := leader.pin(), 0; attempt < 20; attempt++ {
				if _, err := follower.bring(leader, p, false, nil); !errors.Is(err, vfs.ErrNoSpace) {
					t.Fatalf("a snapshot that does not fit: %v", err)
				}
				follower.op(event.Unstage, event.Snapshot{Discard: true})
				follower.fs.SetCapacity(follower.fs.Used())
				if n := follower.fs.Size("data/" + snapshotReserveFile); n != size {
					t.Fatalf("attempt %d has left a reserve of %d bytes", attempt, n)
				}
			}

			leader.forget(func(seq uint64) bool { return seq+kept <= leader.seq })
			must(t, leader.save())
			p := leader.pin()
			if _, err := follower.bring(leader, p, false, nil); errors.Is(err, vfs.ErrNoSpace) {
				must(t, follower.stage(leader, event.Snapshot{Pin: p.Pin, Manifest: p.Manifest, FreeRemoved: true}).Err)
			}
			_, err := follower.bring(leader, p, false, nil)
			must(t, err)
			done := follower.install(p)
			must(t, done.Err)
			follower.adopt(done.Installed, leader)
			follower.check(done.Installed)
			if n := follower.fs.Size("data/" + snapshotReserveFile); n != size {
				t.Errorf("the reserve has %d bytes after the install", n)
			}
		})
	}
}
