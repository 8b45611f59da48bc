package multiraft

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
	"weir/transport/peerwire"
)

// These are Raft ids in a stream with two replicas. The local server has oldID, which the catalog may have replaced by newID.
const oldID, newID, leaderID = 97, 98, 99

// streamLeader leads that stream.
var streamLeader = replica.Member{ID: leaderID, Server: serverID(1)}

// placedAs returns the replicas of that stream, of which the local one has the given id.
func placedAs(id uint64) []meta.Replica {
	return []meta.Replica{{ID: id, Server: serverID(0)}, {ID: streamLeader.ID, Server: streamLeader.Server}}
}

// oldReplica is what the disk has of the replica oldID. By default that is one committed entry.
type oldReplica struct {
	marks  Marks
	change func(*event.Group) // may be nil
}

// restart starts a server on that disk. Its catalog is not current, and places the replica with the given id on it.
func (o oldReplica) restart(t *testing.T, placed uint64) (*server, *Group) {
	t.Helper()
	catalog := withStream(t).catalog
	entry := catalog.ByGroup(meta.FirstGroup)
	entry.Replicas = placedAs(placed)
	metadata := jsapi.AppendJSON(nil, &StreamMetadata{
		Account: entry.Account, Name: entry.Name, Created: entry.Created, Version: initialVersion, Config: entry.JSON, Marks: o.marks,
		Replica: oldID, Members: []replica.Member{{ID: oldID, Server: serverID(0)}, streamLeader},
	})
	found := event.Group{ID: entry.Group, NextBlock: 1, Log: wal.Group{
		ID: entry.Group, Meta: metadata, HardState: wal.HardState{Term: 1, Commit: 1}, HasHardState: true,
		Entries: []wal.Entry{{Term: 1, Index: 1}},
	}}
	if o.change != nil {
		o.change(&found)
	}
	return catchingUpWith(t, catalog, found)
}

// replace lets the catalog replace the replica oldID.
func (s *server) replace(g *Group) {
	g.Entry.Replicas = placedAs(newID)
	s.applyPlacement(g, g.Entry)
}

// outcome is what has become of the files of a stream.
type outcome string

const (
	untouched outcome = "untouched"
	deleted   outcome = "deleted"
	keptAside outcome = "set aside"
	discarded outcome = "quarantined without a catalog"
)

// outcome carries out the disk operations, and tells from all of them so far what has become of the stream's files.
func (s *server) outcome(t *testing.T) outcome {
	t.Helper()
	s.carryOut()
	drops := slices.DeleteFunc(slices.Clone(s.done), func(op event.Op) bool { return op.Kind != event.Drop })
	switch {
	case len(drops) == 0:
		return untouched
	case len(drops) > 1:
		t.Fatalf("the files are dropped %d times", len(drops))
	case drops[0].Reap:
		return deleted
	case len(drops[0].Asides) > 0:
		return keptAside
	}
	return discarded
}

// wantOutcome also checks that the new replica starts exactly when the files of the old one have gone.
func (s *server) wantOutcome(t *testing.T, g *Group, want outcome) {
	t.Helper()
	if got := s.outcome(t); got != want {
		t.Errorf("the files of the old replica are %s, want %s", got, want)
	}
	started := g.Replica != nil && g.Replica.ID() == newID
	if started == (want == untouched) {
		t.Errorf("the new replica has started: %t; the group is %v", started, g.life.state)
	}
}

// undecodableCheckpoint keeps a replica from starting.
func undecodableCheckpoint(found *event.Group) {
	found.Checkpoint = checkpoint.State{Index: 1, Term: 1, Sections: []checkpoint.Section{{ID: event.MembersSection, Data: []byte{0xff}}}}
}

// failingReplay stops a replica at its first entry.
func failingReplay(found *event.Group) {
	found.Log.Entries[0].Data = []byte{0xff}
}

// The server has stopped after its catalog had replaced the replica, and before the files had gone.
func TestRestartDeletesAReplacedReplicaOnlyIfItIsEmptyOrGivenUp(t *testing.T) {
	givenUp := Marks{GivenUpAt: 1, GivenUpTime: withStream(t).step.Wall}
	empty := func(found *event.Group) { found.Log.Entries, found.Log.HardState.Commit = nil, 0 }
	for name, c := range map[string]struct {
		disk oldReplica
		want outcome
	}{
		"intact":              {oldReplica{}, untouched},
		"empty":               {oldReplica{change: empty}, deleted},
		"given up":            {oldReplica{marks: givenUp}, deleted},
		"diverged":            {oldReplica{marks: Marks{Diverged: true}}, keptAside},
		"fails to start":      {oldReplica{change: undecodableCheckpoint}, keptAside},
		"fails in its replay": {oldReplica{change: failingReplay}, keptAside},
	} {
		t.Run(name, func(t *testing.T) {
			s, g := c.disk.restart(t, newID)
			s.wantOutcome(t, g, c.want)
		})
	}
}

func TestReplacedReplicaIsDeletedOnlyIfAnIntactLeaderHasGoneOnFromIt(t *testing.T) {
	for name, c := range map[string]struct {
		goneOn, damaged bool
		want            outcome
	}{
		"gone on":              {goneOn: true, want: deleted},
		"not gone on":          {want: keptAside},
		"gone on, but damaged": {goneOn: true, damaged: true, want: keptAside},
	} {
		t.Run(name, func(t *testing.T) {
			s, g := oldReplica{}.restart(t, newID)
			s.hear(peerwire.Hello{ID: streamLeader.Server, Name: "n1", JetStream: true, Troubles: peerwire.Troubles{Truncated: c.damaged}})
			volumesEnv{s.Groups}.Answered(g.ID, c.goneOn)
			s.wantOutcome(t, g, c.want)
		})
	}
}

// Whoever has deleted the stream may not have seen the entries that only the replaced replica has.
func TestDeletionOfAStreamKeepsAReplicaThatWaitsForTheLeader(t *testing.T) {
	s, g := oldReplica{}.restart(t, newID)
	g.Entry.Replicas = withStream(t).byID[g.ID].Entry.Replicas // which the catalog has counted, and will subtract
	s.receiveCatalogEntry(t, command.Append(command.AppendHeader(nil, 1, 1), new(meta.Delete(g.Entry))))
	if got := s.outcome(t); s.has(g) || got != keptAside {
		t.Errorf("the stream exists: %t; its files are %s, want %s", s.has(g), got, keptAside)
	}
}

// Raft ignores the snapshot of a former leader, which leaves the state machine ahead of the log.
func TestReplacedReplicaIsKeptIfItsLogDoesNotContinueItsState(t *testing.T) {
	s, g := oldReplica{change: func(found *event.Group) { found.Log.HardState.Term = 2 }}.restart(t, oldID)
	machine := s.newMachine(g.Entry, g.Entry.Config, initialVersion)
	for machine.Applied() < 3 {
		machine.Apply(machine.Applied()+1, nil, &effect.List{})
	}
	g.setStream(machine, g.Index)
	g.Replica.Install(&replica.Installation{
		Machine: machine, Mark: checkpoint.Mark{Index: 3, Term: 1}, Members: g.Replica.Members(),
		Server: streamLeader.Server, Message: &pb.Message{From: new(streamLeader.ID), Term: new(uint64(1))},
	}, s.Groups)

	s.replace(g)
	s.wantOutcome(t, g, keptAside)
}

func TestReplicaThatCannotStartIsSetAsideIfItHadDiverged(t *testing.T) {
	for diverged, want := range map[bool]outcome{false: discarded, true: keptAside} {
		s, g := oldReplica{marks: Marks{Diverged: diverged}, change: undecodableCheckpoint}.restart(t, oldID)
		s.status.catalog = catalogCurrent
		s.replace(g)
		s.wantOutcome(t, g, want)
	}
}

// A follower that has lacked room since before an upgrade has not applied the rise of its stream's version.
func TestRestartQuarantinesAReplicaBelowTheOldestVersionUnlessItWasJustGivenUp(t *testing.T) {
	now := withStreamAt(t, rules.Oldest).step.Wall
	for marks, wantKept := range map[Marks]bool{
		{}:                                      true,
		{GivenUpAt: 1, GivenUpTime: now}:        false,
		{GivenUpAt: 1, GivenUpTime: now - 60e9}: false,
		{GivenUpAt: 1, GivenUpTime: now, Diverged: true}: true,
		// The request was lost, and the replica has been replaced for another reason.
		{GivenUpAt: 1, GivenUpTime: now - 3600e9}: true,
		{GivenUpAt: 1, GivenUpTime: now + 3600e9}: true,
	} {
		catalog := withStreamAt(t, rules.Oldest).catalog
		entry := catalog.ByGroup(meta.FirstGroup)
		entry.InitialRules = rules.Oldest - 1
		own := entry.Replicas[0]
		metadata := jsapi.AppendJSON(nil, &StreamMetadata{
			Account: entry.Account, Name: entry.Name, Created: entry.Created, Version: initialVersion, Config: entry.JSON, Marks: marks,
			Replica: own.ID, Members: []replica.Member{{ID: own.ID, Server: own.Server}, {ID: 99, Server: serverID(1)}},
		})
		s, err := start(t, 0, Config{Cluster: "C", Expected: 3}, []event.Group{{ID: entry.Group, NextBlock: 1, Log: wal.Group{
			ID: entry.Group, Meta: metadata, HardState: wal.HardState{Term: 1, Commit: 1}, HasHardState: true,
			Entries: []wal.Entry{{Term: 1, Index: 1}},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		initial := &placement.InitialState{Founder: catalogLeader.Server, Replica: 8, Members: []replica.Member{catalogLeader}, Servers: 3}
		if err := s.startCatalog(initial, nil); err != nil {
			t.Fatal(err)
		}
		s.receiveCatalog(catalog)

		g := s.byID[entry.Group]
		if g.Stream.Version() >= rules.Oldest {
			t.Fatalf("the stream has version %d", g.Stream.Version())
		}
		g.Entry.Replicas = []meta.Replica{{ID: 98, Server: own.Server}, {ID: 99, Server: serverID(1)}}
		s.applyPlacement(g, g.Entry)
		drops := s.takeDrops()
		if len(drops) != 1 {
			t.Fatalf("with the marks %+v, there are %d drops, want one", marks, len(drops))
		}
		if kept := len(drops[0].Asides) > 0; kept != wantKept || drops[0].Reap == wantKept {
			t.Errorf("with the marks %+v, the files are set aside: %t; they are deleted: %t", marks, kept, drops[0].Reap)
		}
	}
}
