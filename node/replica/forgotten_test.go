package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/replica/raftwire"
)

// TestFollowerThatForgotStopsInsteadOfGoingOn tells a follower that it has acknowledged more than its log holds.
func TestFollowerThatForgotStopsInsteadOfGoingOn(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	w.host(1).propose()
	w.work(1, 2, 3)
	leader, follower := w.host(1).replica, w.host(2)
	beat := raftwire.Beat{Group: leader.Group(), From: leader.ID(), To: 2, Term: leader.Term(), Commit: follower.replica.LastIndex()}
	follower.replica.ReceiveBeat(1, &beat, follower)
	beat.Acked = follower.replica.LastIndex()
	follower.replica.ReceiveBeat(1, &beat, follower)
	if err := follower.replica.Broken(); err != nil {
		t.Fatalf("a heartbeat that names what the log holds stops the replica: %v", err)
	}
	beat.Acked++ // it need not be committed
	follower.replica.ReceiveBeat(1, &beat, follower)
	if err := follower.replica.Broken(); !errors.Is(err, ErrForgotten) {
		t.Fatalf("after a heartbeat beyond the end of the log: %v", err)
	}
}

// TestFollowerWithAReplacedEntryDoesNotCommitIt sends a follower the heartbeat that it would get after a restore from an older copy: a new
// leader has replaced its last entry, and has its acknowledgement for the new one.
func TestFollowerWithAReplacedEntryDoesNotCommitIt(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	w.work(1, 2, 3)
	w.only(1)
	old := w.host(1)
	old.propose()
	w.work(1)
	w.only(2, 3)
	w.elect(2, 3)
	leader, applied := w.host(2).replica, old.replica.Applied()
	beat, _ := BeatOf(leader, &pb.Message{
		Type: pb.MsgHeartbeat.Enum(), From: new(leader.ID()), To: new(old.id), Term: new(leader.Term()), Commit: new(old.replica.LastIndex()),
	})
	old.replica.ReceiveBeat(2, &beat, old)
	if err := old.replica.Broken(); !errors.Is(err, ErrForgotten) || old.replica.Applied() != applied {
		t.Fatalf("the replica has applied %+v after %+v, and its error is %v", old.replica.Applied(), applied, err)
	}
}

// TestRefusalOfWhatWasAcknowledgedIsNotAnswered has a follower repeatedly reject an append after an index that it acknowledged, as if it
// had lost its log. The leader must not resend the append, which would loop forever.
func TestRefusalOfWhatWasAcknowledgedIsNotAnswered(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	w.host(1).propose()
	w.work(1, 2, 3)
	h := w.host(1)
	leader, match := h.replica, h.replica.LastIndex()
	leader.Unreachable(2) // so that the leader looks for where the follower is
	h.flush()
	for len(w.net) > 0 {
		w.deliver()
	}
	refusal := &pb.Message{
		Type: pb.MsgAppResp.Enum(), From: new(uint64(2)), To: new(leader.ID()), Term: new(leader.Term()), Index: new(match),
		Reject: new(true), RejectHint: new(match - 1), LogTerm: new(leader.Term()),
	}
	for range 3 {
		leader.Receive(2, refusal, h)
		h.flush()
		if len(w.net) > 0 {
			t.Fatalf("the leader answers %d messages", len(w.net))
		}
	}
	if p, _ := leader.Progress(2); p.Match != match {
		t.Fatalf("the leader counts %d, it had %d", p.Match, match)
	}
}
