package multiraft

import (
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/meta"
	"weir/node/event"
)

// No checkpoint can be scheduled while another is under way, and there may be no later entry that would schedule it.
func TestCostlyEntriesDuringACheckpointCauseAnother(t *testing.T) {
	costly := int(replayedRequests / cost.Request)
	for _, purges := range []int{1, costly} {
		s := withStream(t)
		s.tick()
		s.carryOut()
		g := s.byID[meta.FirstGroup]
		isSave := func(op event.Op) bool { return op.Kind == event.Save && op.Group == g.ID }
		s.checkpointer.force(g)
		s.flush()
		at := slices.IndexFunc(s.out.Storage, isSave)
		if at < 0 {
			t.Fatal("there is no first checkpoint")
		}
		first := s.out.Storage[at].Ticket

		for range purges {
			s.Propose(g, new(command.PurgeArgs{}.Command()), nil)
			s.carryOut()
		}
		s.HandleCompletion(&event.Completion{Kind: event.Save, Ticket: first, Group: g.ID})
		s.flush()
		if follows := slices.ContainsFunc(s.out.Storage, isSave); follows != (purges == costly) {
			t.Errorf("after %d purges, a second checkpoint follows: %t", purges, follows)
		}
	}
}
