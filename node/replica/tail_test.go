package replica

import "testing"

// TestLeaderKeepsItsTailWhileAFollowerInstalls writes more than the ordinary tail while the follower is silent, as it is during an install.
func TestLeaderKeepsItsTailWhileAFollowerInstalls(t *testing.T) {
	w := directed(t)
	leader, follower := w.host(1), w.host(3)
	w.elect(1, 2)
	write := func(entries int, among ...uint64) {
		w.only(among...)
		for range entries {
			leader.propose()
			leader.tick()
			w.work(among...)
		}
		for leader.disk.ckpt.mark.Index < leader.replica.Commit() {
			leader.checkpoint()
		}
	}

	write(60, 1, 2)
	ordinary := leader.replica.LogBytes()
	write(3, 1, 2, 3)
	write(40, 1, 2)
	if kept := leader.replica.LogBytes(); kept < ordinary*3/2 {
		t.Fatalf("the leader keeps %d bytes, and ordinarily %d", kept, ordinary)
	}

	for range 30 {
		follower.install()
		write(1, 1, 2, 3)
	}
	if w.snaps != 1 || follower.machine.index != leader.machine.index {
		t.Fatalf("after %d snapshots the follower has applied %d of %d", w.snaps, follower.machine.index, leader.machine.index)
	}

	write(60, 1, 2)
	if kept := leader.replica.LogBytes(); kept >= ordinary*3/2 {
		t.Errorf("the leader still keeps %d bytes, and ordinarily %d", kept, ordinary)
	}
}

func TestGroupWithATransferMayOverdrawTheTails(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	r := w.host(1).replica
	r.config.Load = &Load{logBytes: LogTailsBytesMax + r.log.Bytes(), replicas: 100}

	if r.SnapshotBegun(3); r.tailRoom() != LogTailsBytesMax/2 {
		t.Errorf("during the transfer it has room for %d bytes, want half of the total", r.tailRoom())
	}
	if r.SnapshotDone(3, false); r.tailRoom() != LogTailsBytesMax/100 {
		t.Errorf("after its failure it has room for %d bytes, want an equal share", r.tailRoom())
	}
}
