package multiraft

import (
	"testing"

	"weir/disk/wal"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
)

// A follower that has lacked room since before an upgrade has not applied the rise of its stream's version.
func TestRestartQuarantinesAReplicaOfThePreviousVersionUnlessItWasJustGivenUp(t *testing.T) {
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
		if g.Stream.Version().Has(rules.LeadersKnowTheirTerms) {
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

func TestPinnedServerMakesNoRoom(t *testing.T) {
	for pin, want := range map[rules.Version]bool{rules.Oldest: false, 0: true} {
		if got := (snapEnv{withStreamAt(t, pin).Groups}).MayMakeRoom(); got != want {
			t.Errorf("with the pin %d, a follower may make room: %t, want %t", pin, got, want)
		}
	}
}
