package replica

import "testing"

func TestAssumedHeartbeatsKeepTheLeaderButProveNothing(t *testing.T) {
	w := ledBy1(t, 3)
	leader := w.host(1)
	commit := leader.replica.Commit()

	w.only()
	answered := leader.readWith(Confirmation{}, 7)
	leader.propose()
	for range 3 * ElectionTicksDefault {
		w.work(1)
		leader.replica.AssumeHeartbeat(2, 1, leader)
		leader.replica.Tick(leader)
	}

	r := leader.replica
	if !r.IsLeader() || *answered || r.Commit() != commit {
		t.Fatalf("leads: %v, has answered a read: %v, has committed %d entries", r.IsLeader(), *answered, r.Commit()-commit)
	}
}
