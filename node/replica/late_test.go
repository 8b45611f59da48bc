package replica

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/spec/ident"
)

// TestProposalThatMayBeInASnapshotIsNotUndone deposes a leader before it learns that its proposal was replicated. The next leader commits
// the proposal and sends it back in a snapshot. When an entry of the new term arrives, the caller must not be told that its command was
// undone.
func TestProposalThatMayBeInASnapshotIsNotUndone(t *testing.T) {
	w := directed(t)
	former, next := w.host(1), w.host(2)
	w.elect(1, 2)
	former.propose()
	w.work(1, 2, 3)
	w.cut[[2]uint64{2, 1}], w.cut[[2]uint64{1, 3}] = true, true // the second replica hears, and is not heard
	former.propose()
	w.work(1, 2)
	const waits = 2
	w.only(2, 3)
	w.elect(2, 3)
	for range 60 { // more than the log keeps for a replica that is away
		next.propose()
		w.work(2, 3)
		next.tick()
	}
	for next.disk.ckpt.mark.Index < next.replica.Commit() {
		next.checkpoint()
	}
	w.only(1, 2, 3)
	for range 60 {
		next.tick()
		w.work(1, 2, 3)
		former.install()
	}
	if w.snaps != 1 || !slices.Contains(former.machine.numbers, waits) {
		t.Fatalf("%d snapshots are installed, the former leader has %v", w.snaps, former.machine.numbers)
	}
	next.propose()
	w.work(1, 2, 3)
	next.tick()
	w.work(1, 2, 3)
	if former.machine.index != next.machine.index {
		t.Fatalf("the former leader has applied %d, its successor %d", former.machine.index, next.machine.index)
	}
	if w.undone[waits] {
		t.Fatal("a command that the snapshot has is said to be undone")
	}
}

// TestTransferOutlastsALateTimeoutNow lets the successor catch up just before Raft aborts the transfer. Its election may still depose the
// leader, which must not accept commands until that could have happened.
func TestTransferOutlastsALateTimeoutNow(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	w.elect(1, 3)
	w.work(1, 2, 3)
	w.only(1, 3)
	a.propose()
	w.work(1, 3)
	r := a.replica
	r.Transfer(2, a)
	almostATimeout := func() {
		for range r.config.ElectionTicks - 1 {
			a.tick()
			w.work(1, 3)
		}
	}
	almostATimeout()
	r.Receive(0, &pb.Message{Type: pb.MsgAppResp.Enum(), From: new(uint64(2)), To: new(r.ID()), Term: new(r.Term()), Index: new(r.LastIndex())}, a)
	if almostATimeout(); !r.Transferring() {
		t.Error("the leader accepts commands while its successor may be campaigning")
	}
	if silent, _ := r.Member(2); r.canQuiesce([]ident.Server{silent.Server}) {
		t.Error("the leader would quiesce, and never end the transfer")
	}
	if almostATimeout(); r.Transferring() || !r.Serving() {
		t.Errorf("after the successor stayed silent: transferring %v, serving %v", r.Transferring(), r.Serving())
	}
}

// A successor lacks twelve entries, and gets some of them in each election timeout.
func TestTransferWaitsOnlyForASuccessorThatCatchesUpInTime(t *testing.T) {
	for pace, wantTimeouts := range map[uint64]int{0: 1, 3: 1, 4: transferAttemptsMax, 7: 2} {
		w := directed(t)
		a := w.host(1)
		w.elect(1, 3)
		w.work(1, 2, 3)
		w.only(1, 3)
		r := a.replica
		match := r.LastIndex()
		for r.LastIndex() < match+12 {
			a.propose()
			w.work(1, 3)
		}
		confirm := func() {
			r.Receive(0, &pb.Message{Type: pb.MsgAppResp.Enum(), From: new(uint64(2)), To: new(r.ID()), Term: new(r.Term()), Index: new(match)}, a)
		}
		confirm()

		r.Transfer(2, a)
		timeouts, handedOver := 0, false
		for ; r.Transferring() && timeouts < 10; timeouts++ {
			match = min(match+pace, r.LastIndex())
			confirm()
			handedOver = r.transfer.grace > 0
			for range r.config.ElectionTicks {
				a.tick()
				w.work(1, 3)
			}
		}
		if timeouts != wantTimeouts || handedOver != (pace >= 4) {
			t.Errorf("at a pace of %d: %d timeouts, want %d; handed over: %v", pace, timeouts, wantTimeouts, handedOver)
		}
	}
}
