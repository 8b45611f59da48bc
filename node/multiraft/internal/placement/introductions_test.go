package placement

import (
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// formedWorld returns a cluster of three servers, whose catalog the first has bootstrapped and leads.
func formedWorld(t *testing.T) *fakeWorld {
	t.Helper()
	w := newWorld([]string{"a", "b", "c"})
	w.meet()
	w.tick(40)
	if !w.catalog.Formed() {
		t.Fatalf("the cluster has not formed:\n%s", w.show())
	}
	return w
}

// hear passes the introduction of another server to this one.
func (s *fakeServer) hear(t *testing.T, hello *peerwire.Hello, invitation peerwire.Invitation) {
	t.Helper()
	f := &peerwire.Frame{Kind: peerwire.Join, Invitation: invitation, Payload: introduction(hello)}
	if err := s.controller.Introduced(&peers.Peer{ID: hello.ID, Hello: hello}, f); err != nil {
		t.Fatal(err)
	}
}

func TestServerBelievesOnlyNewsOfItsRemovalFromItsOwnCatalog(t *testing.T) {
	cases := []struct {
		name    string
		catalog ident.Server // of the sender
		ahead   uint64       // by how many entries the sender's catalog is newer
		lost    bool         // the receiver has given up its replica of the catalog
		want    bool
	}{
		{name: "a newer state of the same catalog", catalog: 1, ahead: 1, want: true},
		{name: "a state that the receiver has applied", catalog: 1},
		{name: "another catalog", catalog: 99, ahead: 1},
		{name: "the index of a replica that was given up proves nothing", lost: true, want: true},
	}
	for _, c := range cases {
		w := formedWorld(t)
		s := w.named("b")
		if c.lost {
			s.controller.Bootstrap.Await(12, true)
		}

		hello := w.named("a").Hello()
		hello.Catalog, hello.Removed, hello.RemovedAsOf = c.catalog, s.id, w.catalog.Applied()+c.ahead
		s.hear(t, &hello, peerwire.Invitation{})
		if got := s.controller.Removed(); got != c.want {
			t.Errorf("%s: the server takes itself for removed: %t, want %t", c.name, got, c.want)
		}
	}
}

// Joining deletes the damaged replica, which an operator may still need.
func TestInvitationMustNameACatalog(t *testing.T) {
	w := formedWorld(t)
	leader, s := w.named("a"), w.named("b")
	s.controller.Bootstrap.Await(12, true)
	invitation, hello := leader.controller.Bootstrap.invitation(), leader.Hello()

	hello.Catalog = 0
	if s.hear(t, &hello, invitation); !s.controller.Bootstrap.Damaged() {
		t.Fatal("the server has joined a catalog without an identity")
	}

	if s.hear(t, new(leader.Hello()), invitation); s.controller.Bootstrap.Founder() != leader.id {
		t.Error("the server has not joined the catalog of the leader")
	}
}

func TestRemovedServerRejoinsForItsStreamOnlyWithTheSameCatalog(t *testing.T) {
	for _, founder := range []ident.Server{1, 99} {
		w := formedWorld(t)
		leader, s := w.named("a"), w.named("c")
		config := &jsapi.StreamConfig{Name: "S", Replicas: 1}
		limits := &jsapi.Limits{Account: jsapi.Unlimited(), Clustered: true}
		if err := config.Normalize(limits, false); err != nil {
			t.Fatal(err)
		}
		onlyThere := meta.View{Cluster: "C", Online: []ident.Server{s.id}}
		w.apply(new(onlyThere.Create("A", config, limits)))
		isMember := func() bool { return replica.HasMember(w.groups[catalog].members, uint64(s.id)) }

		s.down = true
		w.meet()
		w.apply(new(new(leader.controller.View()).Remove(s.id)))
		w.tick(40)
		if isMember() || !w.catalog.Holds(s.id) {
			t.Fatalf("the server has not left the catalog with its stream:\n%s", w.show())
		}

		// The stream's group stays without a leader, so that the server keeps the stream.
		w.groups[w.catalog.All()[0].Group].leader = 0
		s.controller.Bootstrap.Begin(&InitialState{Founder: founder, Replica: uint64(s.id)})
		s.down = false
		w.meet()
		w.tick(40)
		if want := founder == leader.id; isMember() != want {
			t.Errorf("with the catalog of server %d, the server is a member: %t, want %t", founder, !want, want)
		}
	}
}
