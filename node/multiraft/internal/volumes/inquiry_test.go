package volumes

import (
	"testing"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// termsSink notes the entries that a replica applies.
type termsSink struct {
	discard
	terms *Terms
}

func (s termsSink) Applied(r *replica.Replica, _ *replica.Batch, _ *effect.List) {
	s.terms.Note(Entry{Term: r.Applied().Term, Index: r.Applied().Index, Time: r.Machine().LastTime()})
}

// voterWith returns one of two voters of a stream, which has applied an entry for each command. Entry n has the term n.
func voterWith(t *testing.T, entry *meta.Stream, kinds ...command.Kind) Group {
	t.Helper()
	last := uint64(len(kinds))
	log := wal.Group{HardState: wal.HardState{Term: last, Commit: last}, HasHardState: true}
	for i, kind := range kinds {
		n := uint64(i + 1)
		batch := command.Append(command.AppendHeader(nil, 0, 0), &command.Command{Kind: kind})
		command.SetTime(batch, int64(n)*1e9)
		log.Entries = append(log.Entries, wal.Entry{Term: n, Index: n, Data: batch})
	}

	r, err := replica.New(replica.Config{
		ID: 1, Members: []replica.Member{{ID: 1, Server: here}, {ID: 2, Server: elsewhere}}, Load: &replica.Load{}, Log: log,
		Machine: stream.New(stream.Options{Account: entry.Account, Name: entry.Name, Config: entry.Config, Version: rules.Latest}),
	})
	if err != nil {
		t.Fatal(err)
	}
	g := Group{ID: entry.Group, Entry: entry, Replica: r, Terms: &Terms{}}
	r.Start(nil, termsSink{terms: g.Terms})
	return g
}

func TestLeaderHasNotGoneOnFromATipBeforeARescue(t *testing.T) {
	const tick, rescue = command.Tick, command.BeginEpoch
	cases := []struct {
		name           string
		late, leader   []command.Kind
		rescuing, want bool
	}{
		{name: "no rescue", late: []command.Kind{tick}, leader: []command.Kind{tick, tick}, want: true},
		{name: "a rescue since", late: []command.Kind{tick}, leader: []command.Kind{tick, rescue}},
		{name: "a rescue without an entry yet", late: []command.Kind{tick}, leader: []command.Kind{tick}, rescuing: true},
		{name: "a rescue that both know", late: []command.Kind{rescue}, leader: []command.Kind{rescue, tick}, want: true},
		{name: "a second rescue since", late: []command.Kind{rescue}, leader: []command.Kind{rescue, rescue}},
	}
	entry := newServer(1).create(t).Entry
	for _, c := range cases {
		tip, leader := voterWith(t, entry, c.late...).Tip(), voterWith(t, entry, c.leader...)
		if !leader.Terms.Contains(tip.Last) {
			t.Fatalf("%s: the leader lacks the entry %+v", c.name, tip.Last)
		}
		if c.rescuing {
			leader.Replica.Rescue.Begin([]ident.Server{here})
		}
		if got := leader.hasGoneOnFrom(tip); got != c.want {
			t.Errorf("%s: the leader has gone on from the tip: %t, want %t", c.name, got, c.want)
		}
	}
}
