package multiraft

import (
	"slices"
	"testing"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/multiraft/internal/repair"
)

// A replica can be replaced while its blocks are being rewritten. The result describes files that the new replica does not have.
func TestRewriteOfAFormerReplicaIsIgnored(t *testing.T) {
	s := withStream(t)
	g := s.Named(globalAccount, "S")
	ticket := s.journal.Ticket()
	g.saves.rewrite = ticket
	s.dropReplica(g, s.fateOf(g))
	s.startLocalReplica(g)

	s.HandleCompletion(&event.Completion{Kind: event.Rewrite, Ticket: ticket, Group: g.ID})
	if g.Index.Gone() != 0 {
		t.Error("the new index has taken over a block of the former replica")
	}
	s.HandleCompletion(&event.Completion{Kind: event.Rewrite, Ticket: ticket, Group: g.ID, Err: wal.ErrCorrupt})
	if state := g.Health.State(); state != repair.Healthy {
		t.Errorf("the new replica is %v", state)
	}
}

// A block can leave the index in the step that orders its scrub. The checkpoint of that step then removes the file before it is read.
func TestScrubOfARemovedBlockFindsNoDamage(t *testing.T) {
	for _, removed := range []bool{false, true} {
		s := withStream(t)
		g := s.Named(globalAccount, "S")
		g.Index.Append(msgstore.Msg{Seq: 1})
		g.Index.Append(msgstore.Msg{Seq: 1 << 40}) // in the next block
		g.Index.TakeWrites(nil)

		s.repairs.Suspect(g.ID)
		if removed {
			g.Index.Forget(1)
		}
		s.checkpointer.force(g)
		s.flush()
		ops := s.out.Storage
		save, scrub := &ops[len(ops)-2], &ops[len(ops)-1]
		if save.Kind != event.Save || scrub.Kind != event.Scrub || slices.Contains(save.Save.Blocks, scrub.Snapshot.Scrub.Block) == removed {
			t.Fatalf("removed %t: the operations are %+v", removed, ops)
		}
		s.HandleCompletion(&event.Completion{Kind: event.Scrub, Ticket: scrub.Ticket, Group: g.ID, Err: msgstore.ErrCorrupt})
		if state := g.Health.State(); (state == repair.Healthy) != removed {
			t.Errorf("removed %t: the replica is %v", removed, state)
		}
	}
}

// A rewrite can end while a checkpoint is under way. Only the next one removes the old blocks, which may hold an erased message.
func TestCheckpointThatIsForcedDuringAnotherFollowsIt(t *testing.T) {
	s := withStream(t)
	g := s.Named(globalAccount, "S")
	for _, forcedAgain := range []bool{true, false} {
		if forcedAgain {
			s.checkpointer.force(g)
		}
		s.out.Storage = nil
		s.flush()
		at := slices.IndexFunc(s.out.Storage, func(op event.Op) bool { return op.Kind == event.Save && op.Group == g.ID })
		if at < 0 {
			t.Fatalf("forced again %t: there is no checkpoint", forcedAgain)
		}
		if forcedAgain {
			s.checkpointer.force(g)
		}
		s.HandleCompletion(&event.Completion{Kind: event.Save, Ticket: s.out.Storage[at].Ticket, Group: g.ID})
	}
	if g.checkpointer.due {
		t.Error("a third checkpoint is due")
	}
}

func TestReplicasMakeNoDraftsWithASyncInterval(t *testing.T) {
	s := withStream(t)
	for _, lazy := range []bool{false, true} {
		s.config.LazySync = lazy
		if drafts := (journalGroup{gs: s.Groups}).ReplicasMayDraft(); drafts == lazy {
			t.Errorf("lazy syncs %t: replicas may draft: %t", lazy, drafts)
		}
	}
}
