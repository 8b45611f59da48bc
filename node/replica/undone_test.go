package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// TestReplicaThatKnowsMoreThanMostStops: a new leader's log conflicts with an applied entry, so its voters must have lost that entry.
func TestReplicaThatKnowsMoreThanMostStops(t *testing.T) {
	for name, message := range map[string]func(last, term uint64) *pb.Message{
		"an entry": func(last, term uint64) *pb.Message {
			return &pb.Message{Type: pb.MsgApp.Enum(), Index: new(last - 1), LogTerm: new(term), Entries: []*pb.Entry{{Index: new(last), Term: new(term + 1)}}}
		},
		"the entry before": func(last, term uint64) *pb.Message {
			return &pb.Message{Type: pb.MsgApp.Enum(), Index: new(last), LogTerm: new(term + 1)}
		},
		"a snapshot": func(last, term uint64) *pb.Message {
			return &pb.Message{Type: pb.MsgSnap.Enum(), Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(last), Term: new(term + 1)}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := directed(t)
			w.elect(1, 2)
			w.host(1).propose()
			w.work(1, 2, 3)
			follower := w.host(2)
			last, term := follower.replica.Applied().Index, follower.replica.Term()
			m := message(last, term)
			m.From, m.To, m.Term, m.Commit = new(uint64(3)), new(uint64(2)), new(term+1), new(uint64(0))
			follower.replica.step(3, m, follower)
			if err := follower.replica.Broken(); !errors.Is(err, ErrLogDiverged) {
				t.Errorf("the replica goes on: %v", err)
			}
		})
	}
}

// TestForeignAcknowledgementIsNoCopy has a follower acknowledge entries that are missing from the leader's log or conflict with it.
func TestForeignAcknowledgementIsNoCopy(t *testing.T) {
	for name, c := range map[string]struct{ ahead, older uint64 }{"beyond the end": {ahead: 5}, "of another term": {older: 1}} {
		t.Run(name, func(t *testing.T) {
			w := directed(t)
			w.elect(3, 2)
			w.only(1, 2)
			w.elect(1, 2)
			w.host(1).propose()
			w.work(1, 2)
			h := w.host(1)
			before, _ := h.replica.Progress(3)
			ack := &pb.Message{
				Type: pb.MsgAppResp.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(h.replica.Term()),
				Index: new(h.replica.LastIndex() + c.ahead), LogTerm: new(h.replica.Term() - c.older),
			}
			h.replica.Receive(3, ack, h)
			if after, _ := h.replica.Progress(3); after.Match != before.Match {
				t.Errorf("the leader counts copies up to %d, there are some up to %d", after.Match, before.Match)
			}
		})
	}
}
