package volumes

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// termsSink notes the entries that a replica applies.
type termsSink struct {
	discard
	terms *Terms
}

func (s termsSink) Applied(r *replica.Replica, _ *replica.Batch, _ *effect.List) {
	s.terms.Note(Entry{Term: r.Applied().Term, Index: r.Applied().Index, Time: r.Machine().LastTime()})
}

// voterWith returns one of two voters of a stream, which has applied an entry for each command.
func voterWith(t *testing.T, entry *meta.Stream, kinds ...command.Kind) Group {
	t.Helper()
	return voterOn(t, entry, logOf(kinds...))
}

// logOf returns a log with a committed entry for each command. Entry n has the term n, and the time of n seconds.
func logOf(kinds ...command.Kind) wal.Group {
	last := uint64(len(kinds))
	log := wal.Group{HardState: wal.HardState{Term: last, Commit: last}, HasHardState: true}
	for i, kind := range kinds {
		n := uint64(i + 1)
		batch := command.Append(command.AppendHeader(nil, 0, 0), &command.Command{Kind: kind})
		command.SetTime(batch, int64(n)*1e9)
		log.Entries = append(log.Entries, wal.Entry{Term: n, Index: n, Data: batch})
	}
	return log
}

// voterOn returns one of two voters of a stream, which has applied the committed entries of a log.
func voterOn(t *testing.T, entry *meta.Stream, log wal.Group) Group {
	t.Helper()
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

func TestLeaderHasNotGoneOnFromATipOutsideItsLog(t *testing.T) {
	entry := newServer(1).create(t).Entry
	leader := voterWith(t, entry, command.Tick)
	if longer := voterWith(t, entry, command.Tick, command.Tick).Tip(); leader.hasGoneOnFrom(longer) {
		t.Error("the leader has gone on from an entry that it lacks")
	}

	other := leader.Tip()
	if other.Created++; leader.hasGoneOnFrom(other) {
		t.Error("the leader has gone on from an entry of another stream with the same group id")
	}
}

// The data of a membership change is no batch, even if it can be read as one.
func TestMembershipChangeAtTheTipHasNoTime(t *testing.T) {
	entry := newServer(1).create(t).Entry
	for kind, wantTime := range map[pb.EntryType]int64{pb.EntryNormal: 2e9, pb.EntryConfChangeV2: 1e9} {
		log := logOf(command.Tick, command.Tick)
		log.HardState.Commit = 1
		log.Entries[1].Type = uint8(kind)
		if got, want := voterOn(t, entry, log).Tip().Last, (Entry{Term: 2, Index: 2, Time: wantTime}); got != want {
			t.Errorf("with an uncommitted %v, the log ends with %+v, want %+v", kind, got, want)
		}
	}
}

const electionTicks = 10

// inquirer is a server that asks or answers about the tip of a log. It takes the server elsewhere for the leader.
type inquirer struct {
	*fakeServer
	peers     *peers.Table
	local     *Group // nil if the group is unknown here
	confirmed bool
	answers   []bool
}

func newInquirer() *inquirer {
	s := &inquirer{fakeServer: newServer(1), peers: peers.New(peers.Config{Buffer: func() []byte { return nil }})}
	s.peers.Speak(rules.Latest)
	s.keeper = New(&step.Context{}, s, Config{Server: here, Enabled: true, Clustered: true, ElectionTicks: electionTicks}, s.peers)
	return s
}

func (s *inquirer) Leader(ident.Group) ident.Server                  { return elsewhere }
func (s *inquirer) ConfirmLeadership(_ ident.Group, then func(bool)) { then(s.confirmed) }
func (s *inquirer) Answered(_ ident.Group, goneOn bool)              { s.answers = append(s.answers, goneOn) }

func (s *inquirer) Group(ident.Group) (Group, bool) {
	if s.local == nil {
		return Group{}, false
	}
	return *s.local, true
}

// connect begins a session with the server elsewhere, which speaks the given version.
func (s *inquirer) connect(version rules.Version) {
	s.peers.Begin(elsewhere, &peerwire.Hello{ID: elsewhere, Versions: peerwire.Versions{Newest: peerwire.ClusterVersion(version)}}, 0)
}

// receive hands the Keeper a frame about a tip from the server elsewhere. An answer says that the leader has gone on.
func (s *inquirer) receive(t *testing.T, kind peerwire.Kind, group ident.Group, tip Tip) {
	t.Helper()
	f := &peerwire.Frame{Kind: kind, Group: group, OK: true, Payload: tip.append(nil)}
	if err := s.keeper.ReceiveTip(&peers.Peer{ID: elsewhere}, f); err != nil {
		t.Fatal(err)
	}
}

// sent returns the number of frames of a kind that have left since the last call.
func (s *inquirer) sent(t *testing.T, kind peerwire.Kind) (n int) {
	t.Helper()
	var out event.Outputs
	s.peers.Flush(&out)
	for _, o := range out.Peers {
		for rest := o.Frames; len(rest) > 0; {
			frame, after, err := peerwire.Split(rest)
			if err != nil {
				t.Fatal(err)
			}
			if peerwire.KindOf(frame) == kind {
				n++
			}
			rest = after
		}
	}
	return n
}

func TestUnansweredInquiryEndsWithTheReplicaKept(t *testing.T) {
	for _, c := range []struct {
		name      string
		version   rules.Version // 0 without a session
		questions int
	}{
		{name: "silent", version: rules.Latest, questions: 2 * inquiryElections},
		{name: "not connected"},
	} {
		s := newInquirer()
		if c.version != 0 {
			s.connect(c.version)
		}
		s.keeper.Inquire(meta.FirstGroup, Tip{})
		for range inquiryElections * electionTicks {
			s.keeper.tickInquiries()
		}
		if got := s.sent(t, peerwire.TipQuestion); got != c.questions || len(s.answers) > 0 {
			t.Errorf("a leader that is %s is asked %d times, want %d; the answers so far are %v", c.name, got, c.questions, s.answers)
		}

		s.keeper.tickInquiries()
		s.keeper.tickInquiries()
		if !slices.Equal(s.answers, []bool{false}) {
			t.Errorf("with a leader that is %s, the answers are %v, want one that keeps the replica", c.name, s.answers)
		}
	}
}

func TestAnswerCountsOnceAndOnlyForItsTipUnderACurrentCatalog(t *testing.T) {
	s := newInquirer()
	tip, earlier := Tip{Last: Entry{Term: 1, Index: 2}}, Tip{Last: Entry{Term: 1, Index: 1}}
	s.keeper.Inquire(meta.FirstGroup, tip)
	for _, c := range []struct {
		name  string
		group ident.Group
		tip   Tip
		stale bool
		want  []bool
	}{
		{name: "an answer about another group", group: meta.FirstGroup + 1, tip: tip},
		{name: "an answer about another tip", group: meta.FirstGroup, tip: earlier},
		{name: "the answer under a stale catalog", group: meta.FirstGroup, tip: tip, stale: true},
		{name: "the answer", group: meta.FirstGroup, tip: tip, want: []bool{true}},
		{name: "its repetition", group: meta.FirstGroup, tip: tip, want: []bool{true}},
	} {
		s.current = !c.stale
		if s.receive(t, peerwire.TipAnswer, c.group, c.tip); !slices.Equal(s.answers, c.want) {
			t.Fatalf("after %s, the answers are %v, want %v", c.name, s.answers, c.want)
		}
	}
}

func TestOnlyTheConfirmedLeaderOfAStreamAnswers(t *testing.T) {
	voter := voterWith(t, newServer(1).create(t).Entry, command.Tick)
	for _, c := range []struct {
		name      string
		local     *Group
		confirmed bool
		answers   int
	}{
		{name: "a confirmed leader", local: &voter, confirmed: true, answers: 1},
		{name: "a leader without a majority", local: &voter},
		{name: "a server whose stream was deleted meanwhile", confirmed: true},
		{name: "a server whose replica was dropped meanwhile", local: &Group{Entry: voter.Entry}, confirmed: true},
		{name: "the leader of the catalog", local: &Group{Replica: recoveredVoter(t)}, confirmed: true},
	} {
		s := newInquirer()
		s.connect(rules.Latest)
		s.local, s.confirmed = c.local, c.confirmed
		s.receive(t, peerwire.TipQuestion, voter.ID, voter.Tip())
		if got := s.sent(t, peerwire.TipAnswer); got != c.answers {
			t.Errorf("%s sends %d answers, want %d", c.name, got, c.answers)
		}
	}
}
