package multiraft

import (
	"testing"

	"weir/transport/peerwire"
)

func TestServerKnowsOthersByTheMembersOrTheServersOfItsCatalog(t *testing.T) {
	fresh, err := start(t, 0, Config{Cluster: "C", Expected: 3}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if fresh.KnowsOtherServers() {
		t.Error("a server without a catalog knows others")
	}

	if follower, _ := catchingUp(t); !follower.KnowsOtherServers() {
		t.Error("a follower does not know its leader, which has not registered")
	}

	s := withStream(t)
	if s.KnowsOtherServers() {
		t.Error("the only server of a cluster knows others")
	}
	s.placement.Register(&peerwire.Hello{ID: serverID(1), Name: "n1", JetStream: true, Replica: 21})
	s.carryOut()
	if members := len(s.catalogGroup.Replica.Members()); members != 1 || !s.KnowsOtherServers() {
		t.Errorf("a server that has registered is known: %t; the catalog has %d members, want 1", s.KnowsOtherServers(), members)
	}
}
