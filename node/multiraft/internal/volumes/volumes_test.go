package volumes

import (
	"maps"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/ident"
)

// The Keeper under test runs on the server here. The catalog places all streams on the server elsewhere.
const here, elsewhere ident.Server = 1, 2

// fakeServer has a catalog, and no running replicas.
type fakeServer struct {
	Env
	keeper  *Keeper
	catalog *meta.Machine
	current bool
	saved   map[ident.Group]event.Position
}

func newServer(groupsMax int) *fakeServer {
	s := &fakeServer{catalog: meta.New(), current: true}
	s.keeper = New(&step.Context{}, s, Config{Server: here, Enabled: true, Clustered: true, Groups: groupsMax}, nil)
	s.apply(view().Register(&meta.Server{ID: elsewhere, Replica: 2, Name: "b", Cluster: "C"}))
	return s
}

func (s *fakeServer) Catalog() *meta.Machine { return s.catalog }
func (s *fakeServer) CatalogCurrent() bool   { return s.current }
func (s *fakeServer) Submit(op event.Op)     { s.saved = op.Positions }

func (s *fakeServer) Group(id ident.Group) (Group, bool) {
	entry := s.catalog.ByGroup(id)
	return Group{ID: id, Entry: entry}, entry != nil
}

func view() *meta.View { return &meta.View{Cluster: "C", Online: []ident.Server{elsewhere}} }

func (s *fakeServer) apply(c command.Command) {
	batch := command.Append(command.AppendHeader(nil, 0, 0), &c)
	command.SetTime(batch, 1e9)
	s.catalog.Apply(s.catalog.Applied()+1, batch, &effect.List{})
}

// create adds the only stream to the catalog, and returns its group without a local replica.
func (s *fakeServer) create(t *testing.T) Group {
	t.Helper()
	config := &jsapi.StreamConfig{Name: "S", Replicas: 1}
	limits := &jsapi.Limits{Account: jsapi.Unlimited(), Clustered: true}
	if err := config.Normalize(limits, false); err != nil {
		t.Fatal(err)
	}
	s.apply(view().Create("A", config, limits))
	if len(s.catalog.All()) != 1 {
		t.Fatal("the catalog has refused the stream")
	}
	entry := s.catalog.All()[0]
	return Group{ID: entry.Group, Entry: entry, State: &State{}}
}

// recoveredVoter returns one of two voters, which has recovered a committed entry and has yet to apply it.
func recoveredVoter(t *testing.T) *replica.Replica {
	t.Helper()
	r, err := replica.New(replica.Config{
		ID: 1, Members: []replica.Member{{ID: 1, Server: here}, {ID: 2, Server: elsewhere}}, Machine: meta.New(), Load: &replica.Load{},
		Log: wal.Group{HardState: wal.HardState{Term: 1, Commit: 1}, HasHardState: true, Entries: []wal.Entry{{Term: 1, Index: 1}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// discard is a replica.Sink that ignores all output.
type discard struct{}

func (discard) Applied(*replica.Replica, *replica.Batch, *effect.List) {}
func (discard) ProposalDropped(*replica.Replica, *replica.Batch)       {}
func (discard) Send(*replica.Replica, replica.Member, *pb.Message)     {}
func (discard) Role(*replica.Replica)                                  {}
func (discard) Members(*replica.Replica)                               {}
func (discard) Woke(*replica.Replica)                                  {}

func TestUnstartedReplicaIsKeptUnlessItsStreamWasDeleted(t *testing.T) {
	s := newServer(1)
	g := s.create(t)
	if s.keeper.Fate(g, true) != Keep {
		t.Error("the data of a stream that has moved away is not kept")
	}

	if s.apply(meta.Delete(g.Entry)); s.keeper.Fate(g, true) != Delete {
		t.Error("the data of a deleted stream is kept")
	}

	if s.catalog = meta.New(); s.keeper.Fate(g, true) != Keep {
		t.Error("the data of a stream that the catalog has never known is not kept")
	}
}

func TestOwnElectionUnderAStaleCatalogDoesNotMakeAReplicaReplaceable(t *testing.T) {
	cases := []struct {
		name          string
		state         State
		current, want bool
	}{
		{name: "it has had no leader", current: true, want: true},
		{name: "it has led under a stale catalog", state: State{hadLeader: true}, want: true},
		{name: "it has led under a current catalog", state: State{hadLeader: true}, current: true},
		{name: "it has followed another replica", state: State{hadLeader: true, followed: true}},
	}
	for _, c := range cases {
		s := newServer(1)
		g := s.create(t)
		g.Replica, g.State, s.current = recoveredVoter(t), &c.state, c.current
		if got := s.keeper.Fate(g, false) == Keep; got != c.want {
			t.Errorf("%s: the replica that has moved away is kept: %t, want %t", c.name, got, c.want)
		}
	}
}

// A committed entry may be the change that makes the replica the only voter.
func TestReplicaPredatesItsPlacementOnlyOnceItHasAppliedItsLog(t *testing.T) {
	s := newServer(1)
	entry := &meta.Stream{Replicas: []meta.Replica{{ID: 1, Server: here}}, Placement: 2, Converged: 2}
	g := Group{Entry: entry, Replica: recoveredVoter(t), State: &State{}}
	if s.keeper.PredatesPlacement(g) {
		t.Error("the replica predates its placement before it has applied its log")
	}

	if g.Replica.Start(nil, discard{}); !s.keeper.PredatesPlacement(g) {
		t.Error("the replica does not predate its placement, although its whole log leaves it with two voters")
	}
}

func TestElectionsOfDeletedStreamsAreKeptUntilTheTableIsFull(t *testing.T) {
	s := newServer(2)
	witnessDeleted := func() ident.Group {
		g := s.create(t)
		s.keeper.witness(g.ID, event.Position{Created: g.created(), Resumed: event.Election{Term: 7, After: 3}})
		s.apply(meta.Delete(g.Entry))
		s.keeper.Save()
		return g.ID
	}
	wantSaved := func(when string, want ...ident.Group) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(s.saved)); !slices.Equal(got, want) {
			t.Errorf("%s, the positions of the groups %v are saved, want %v", when, got, want)
		}
	}

	wantSaved("while there is room", witnessDeleted())

	witnessDeleted()
	wantSaved("once the table is full")

	live := s.create(t)
	s.keeper.witness(live.ID, event.Position{Created: live.created(), Term: 1, Index: 1})
	s.keeper.Save()
	wantSaved("after that", live.ID)
}

// The ID of a group can stand for another stream later. What the log of the former stream has reached says nothing about the new log.
func TestOnlyThePositionOfTheSameStreamCounts(t *testing.T) {
	g := newServer(1).create(t)
	reached := replica.Position{Term: 3, Index: 7}
	for earlierBy, want := range map[int64]replica.Position{0: reached, 1: {}, -1: {}} {
		reported := map[ident.Group]event.Position{g.ID: {Created: g.Entry.Created - earlierBy, Term: reached.Term, Index: reached.Index}}
		if got := g.positionIn(reported); got != want {
			t.Errorf("the position of a stream that was created %d ns earlier counts as %v, want %v", earlierBy, got, want)
		}
	}
}
