package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
)

func TestOnlyTheLeaderAfterAFullResignationInheritsInFull(t *testing.T) {
	for _, inFull := range []bool{false, true} {
		w := directed(t)
		a, b := w.host(1), w.host(2)
		w.elect(1, 3)
		w.work(1, 2, 3)
		a.replica.config.Resigning = func() bool { return inFull }
		a.replica.Transfer(2, a)
		w.work(1, 2, 3)
		if r := b.replica; !r.LeadsByTransfer() || r.InheritsInFull() != inFull {
			t.Fatalf("resigned in full %t: the successor leads %t, and inherits in full %t", inFull, r.LeadsByTransfer(), r.InheritsInFull())
		}

		b.replica.Transfer(3, b)
		w.work(1, 2, 3)
		if r := b.replica; r.IsLeader() || r.InheritsInFull() {
			t.Errorf("after the next transfer, the replica leads %t, and inherits in full %t", r.IsLeader(), r.InheritsInFull())
		}
	}
}

func TestLateInvitationInheritsInFullOnlyIfTheLogHasNotGrown(t *testing.T) {
	for _, grown := range []bool{false, true} {
		w := directed(t)
		a, b := w.host(1), w.host(2)
		w.elect(1, 3)
		w.work(1, 2, 3)
		invitation := &pb.Message{
			Type: pb.MsgTimeoutNow.Enum(), From: new(a.id), To: new(b.id), Term: new(a.replica.Term()), Index: new(a.replica.LastIndex()),
		}
		if grown {
			a.propose()
			w.work(1, 2, 3)
		}

		b.replica.Receive(1, invitation, b)
		w.work(1, 2, 3)
		if r := b.replica; !r.LeadsByTransfer() || r.InheritsInFull() == grown {
			t.Errorf("grown %t: the successor leads %t, and inherits in full %t", grown, r.LeadsByTransfer(), r.InheritsInFull())
		}
	}
}

func TestLeaderThatStalledBeforeServingHandsOverWithoutItsCommands(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	r := a.replica
	w.elect(1, 3)
	w.work(1, 2, 3)
	r.serving = false
	r.writer.stalledTicks = StalledElections*r.config.ElectionTicks + 1
	r.Proposals.Propose(&command.Command{Kind: command.Publish, Subject: []byte("s"), Payload: make([]byte, 8)}, nil)
	if !r.Proposals.unproposed() {
		t.Fatal("no command waits")
	}

	if !r.Transfer(2, a) || !r.transfer.started {
		t.Error("the transfer waits for a command that the leader cannot propose")
	}
}
