package replica

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
	"weir/node/replica/raftwire"
)

func TestFailedRestoresWhatTakeHasCleared(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	h := w.host(1)
	c := &h.replica.Checkpoints

	c.ForceFull(nil)
	unsaved := c.UnsavedBytes()
	c.Failed(c.Take())
	if !c.whole || !c.membersDirty || c.UnsavedBytes() != unsaved {
		t.Errorf("whole: %t, members dirty: %t, %d of %d bytes unsaved", c.whole, c.membersDirty, c.UnsavedBytes(), unsaved)
	}

	c.Take()
	c.Saved()
	update := c.Take()
	c.ForceFull(nil)
	if c.Failed(update); !c.whole {
		t.Error("the failure of an earlier checkpoint cancels a full one")
	}

	update = c.Take()
	h.replica.Swap(&Installation{Machine: h.machine.copy(), Mark: h.replica.Applied()})
	c.Failed(update)
	if c.Take().Whole {
		t.Error("the sections of a replaced machine count as the whole state of its successor")
	}
}

func TestCheckpointKeepsTheMembersOfASnapshotThatRaftHasIgnored(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	h := w.host(3)
	offer := &pb.Message{From: new(uint64(1)), Term: new(h.replica.Term())}
	w.host(1).replica.Transfer(2, w.host(1))
	w.work(1, 2, 3)

	machine := h.machine.copy()
	machine.index += 10
	members := append(slices.Clone(h.replica.Members()), Member{ID: 4, Server: 4})
	mark := checkpoint.Mark{Index: machine.index, Term: offer.GetTerm()}
	h.replica.Install(&Installation{Machine: machine, Mark: mark, Members: members, Server: 1, Message: offer}, h)
	if h.replica.Commit() >= mark.Index {
		t.Fatal("Raft has accepted the offer of a former leader")
	}

	update := h.replica.Checkpoints.Take()
	saved, err := raftwire.ParseMembers(update.Put[0].Data)
	if err != nil || update.Index != mark.Index || !slices.Equal(saved, members) {
		t.Errorf("the checkpoint at index %d has the members %v (%v), want %v", update.Index, saved, err, members)
	}
}

func TestNoEntryIsUnappliedWhileASnapshotReplacesTheLog(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	h := w.host(2)
	for range 2 {
		w.host(1).propose()
		w.host(1).replica.Proposals.EndEntry()
	}
	w.work(2) // no majority syncs the entries
	if entries := h.replica.Unapplied(); len(entries) < 2 {
		t.Fatalf("the follower has %d unapplied entries", len(entries))
	}

	machine := h.machine.copy()
	machine.index++
	mark := checkpoint.Mark{Index: machine.index, Term: h.replica.Term() + 1}
	offer := &pb.Message{From: new(uint64(3)), Term: new(mark.Term)}
	h.replica.Install(&Installation{Machine: machine, Mark: mark, Members: h.replica.Members(), Server: 3, Message: offer}, h)
	if entries := h.replica.Unapplied(); entries != nil {
		t.Errorf("entries of the replaced log count as unapplied: %v", entries)
	}
}
