package snap

import (
	"strings"
	"testing"

	"weir/node/internal/budget"
)

// laggingWorld returns a world in which server 2 lacks a block of a hundred pieces.
func laggingWorld() (*fakeWorld, *fakeServer) {
	w := newWorld()
	leader, s := w.servers[0], w.servers[1]
	leader.replicas[7] = &fakeReplica{fakeServer: leader, leader: 1, index: 100, parts: map[uint64]uint64{0: 50, 1: 100 * pieceBytes}}
	s.replicas[7] = &fakeReplica{fakeServer: s, leader: 1, index: 5, staged: map[uint64]uint64{0: 50}}
	return w, s
}

func TestRepairWithholdsNoVotesFromAnElection(t *testing.T) {
	w, s := laggingWorld()
	leader, own := w.servers[0], s.replicas[7]
	own.index = 101 // ahead of the snapshot, as under load

	// The leader falls silent between the first attempt and the second, for which the replica is held.
	s.transfers.Repair(7, leader.id)
	w.deliverUntil(func() bool { return s.transfers.Holds(7) })
	leader.halted = true
	if s.tick(1e8); !s.transfers.Holds(7) {
		t.Fatal("the replica is not held")
	}

	own.leader = 0
	if s.tick(1e8); s.transfers.Holds(7) {
		t.Error("the replica is still held, although it has no leader")
	}
}

func TestFetchWaitsForTheReplicasOwnCheckpoint(t *testing.T) {
	ends := map[string]func(*fakeServer){
		"it is saved":       func(s *fakeServer) { s.sealing = false; s.transfers.Saved(7); s.deliver() },
		"it takes too long": func(s *fakeServer) { s.tick(sealElections * 1e9) },
	}
	for name, end := range ends {
		w, s := laggingWorld()
		if s.sealing = true; w.offerAfter(0) {
			t.Fatal("the fetch did not wait")
		}
		if end(s); !strings.Contains(w.show(), "2 goes on from entry 100") {
			t.Errorf("%s, and the snapshot is not installed", name)
		}
	}
}

func TestPiecesInFlightFollowTheBudget(t *testing.T) {
	for limit, want := range map[budget.Budget]int{0: piecesMax, budget.Budget(budget.Snapshots) * 5 * pieceBytes: 5} {
		_, s := laggingWorld()
		s.step.Budget = limit
		s.transfers.Repair(7, 1)
		r := s.transfers.receivingOf(7)
		r.missing = s.missing(s.replicas[7])
		if s.transfers.askParts(r); r.asked != want {
			t.Errorf("%d pieces are in flight under a limit of %d, want %d", r.asked, limit, want)
		}
	}
}
