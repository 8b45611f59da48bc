package placement

import (
	"testing"

	"weir/node/replica"
	"weir/spec/ident"
)

func TestOfflineVoterStaysUntilItsSuccessorHasCaughtUp(t *testing.T) {
	have := []replica.Member{{ID: 1, Server: 1}, {ID: 2, Server: 2}, {ID: 3, Server: 3}, {ID: 4, Server: 4, Learner: true}}
	match := map[uint64]uint64{2: 100}
	m := Membership{
		Self: 1, Have: have, Want: []replica.Member{have[0], have[1], {ID: 4, Server: 4}}, Commit: 100,
		Online:    func(server ident.Server) bool { return server != 3 },
		MayReturn: func(ident.Server) bool { return true },
		Progress: func(id uint64) (replica.Progress, bool) {
			return replica.Progress{Match: match[id], Active: true, State: replica.Replicating}, true
		},
	}
	if got := m.Next(); got.Kind != Wait {
		t.Errorf("while the successor has nothing: %+v", got)
	}

	match[4] = 100
	if got := m.Next(); got.Kind != Remove || got.Member != have[2] {
		t.Errorf("once it has caught up: %+v", got)
	}
}
