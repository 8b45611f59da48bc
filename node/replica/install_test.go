package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
)

func TestLeaderFetchesOnlyTheSnapshotOfItsSuccessor(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	h := w.host(1)
	term, commit := h.replica.Term(), h.replica.Commit()

	for _, offerTerm := range []uint64{term - 1, term, term + 1} {
		offered := snapshot{mark: checkpoint.Mark{Index: commit + 10, Term: offerTerm}, members: h.replica.Members()}
		offer := &pb.Message{Type: pb.MsgSnap.Enum(), To: new(uint64(1)), From: new(uint64(2)), Term: &offerTerm, Snapshot: offered.toRaft()}
		fetch := h.replica.Receive(2, offer, h)

		deposed := offerTerm > term
		if fetch != deposed || h.replica.IsLeader() == deposed {
			t.Errorf("after an offer of term %d, the leader of term %d fetches: %t, leads: %t", offerTerm, term, fetch, h.replica.IsLeader())
		}
		if h.replica.Commit() != commit {
			t.Errorf("an offer of term %d has moved the commit index from %d to %d", offerTerm, commit, h.replica.Commit())
		}
	}
}
