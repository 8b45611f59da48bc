package multiraft

import (
	"errors"
	"slices"
	"testing"

	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
)

// otherState is a state machine that has applied the same entries as the one that it wraps, with another result.
type otherState struct{ replica.Machine }

func (m otherState) Digest() uint64 { return m.Machine.Digest() + 1 }

// checkpoints reports whether the checkpoints that are due include one of a group.
func (s *server) checkpoints(g *Group) bool {
	s.out.Storage = nil
	s.checkpointer.flushCheckpoints(&s.out)
	return slices.ContainsFunc(s.out.Storage, func(op event.Op) bool { return op.Kind == event.Save && op.Group == g.ID })
}

func TestStoppedReplicaIsNotCheckpointed(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		s := withStream(t)
		g := s.Named(globalAccount, "S")
		if s.checkpointer.force(g); stopped {
			s.repairs.Unavailable(g.ID, errors.New("it cannot run"))
		}
		if s.checkpoints(g) == stopped {
			t.Errorf("stopped: %t, and checkpointed: %[1]t", stopped)
		}
	}
}

func TestDisputedCatalogIsNotCheckpointed(t *testing.T) {
	for _, disputed := range []bool{false, true} {
		s, err := start(t, 0, Config{Cluster: "C", Expected: 2}, nil)
		if err != nil {
			t.Fatal(err)
		}
		// The other voter never says which state it has, so the dispute stays open.
		voters := []replica.Member{{ID: s.Hello().Replica, Server: serverID(0)}, {ID: 7, Server: serverID(1)}}
		if err := s.startCatalog(&placement.InitialState{Founder: serverID(0), Replica: voters[0].ID, Members: voters, Servers: 2}, nil); err != nil {
			t.Fatal(err)
		}
		s.carryOut()

		g := s.catalogGroup
		if s.checkpointer.force(g); disputed {
			s.repairs.Accepts(g.ID, otherState{g.Replica.Machine()})
		}
		if s.checkpoints(g) == disputed {
			t.Errorf("disputed: %t, and checkpointed: %[1]t", disputed)
		}
	}
}

func TestUnchangedStateIsNotCheckpointedAgain(t *testing.T) {
	s := withStream(t)
	g := s.Named(globalAccount, "S")
	if s.checkpointer.schedule(g); !s.checkpoints(g) {
		t.Fatal("a new stream is not checkpointed")
	}
	for _, op := range s.out.Storage {
		s.HandleCompletion(&event.Completion{Kind: op.Kind, Ticket: op.Ticket, Group: op.Group})
	}
	if s.checkpointer.schedule(g); s.checkpointer.saving(g) || s.checkpoints(g) {
		t.Error("the same state is checkpointed again")
	}
}
