package groups

import (
	"testing"

	"weir/disk/wal"
	"weir/node/event"
	"weir/node/repair"
)

// A replica can be replaced while its blocks are being rewritten. The result describes files that the new replica does not have.
func TestRewriteOfAFormerReplicaIsIgnored(t *testing.T) {
	s := withStream(t)
	g := s.Named(globalAccount, "S")
	ticket := s.journal.Ticket()
	g.rewrite = ticket
	s.lifecycle.dropReplica(g)
	s.lifecycle.startHere(g)

	s.Done(&event.Completion{Kind: event.Rewrite, Ticket: ticket, Group: g.ID})
	if g.Index.Gone() != 0 {
		t.Error("the new index has taken over a block of the former replica")
	}
	s.Done(&event.Completion{Kind: event.Rewrite, Ticket: ticket, Group: g.ID, Err: wal.ErrCorrupt})
	if state := g.Health.State(); state != repair.Healthy {
		t.Errorf("the new replica is %v", state)
	}
}
