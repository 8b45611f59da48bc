package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/model/effect"
	"weir/node/event"
	"weir/sim/plants"
	"weir/spec/ident"
)

// leaseWorld is a group of three replicas whose writes are durable at once and whose messages the test delivers.
type leaseWorld struct {
	t        *testing.T
	replicas map[uint64]*Replica
	sent     []*pb.Message
	lost     map[uint64]bool // replicas that nothing reaches
}

type leaseHost struct {
	w      *leaseWorld
	ticket event.Ticket
}

func (h *leaseHost) Persist(wal.Write) event.Ticket { h.ticket++; return h.ticket }

func (h *leaseHost) ProposalDropped(*Replica, *Batch)       {}
func (h *leaseHost) Applied(*Replica, *Batch, *effect.List) {}

func (h *leaseHost) Send(_ *Replica, _ Member, m *pb.Message) { h.w.sent = append(h.w.sent, m) }

func (h *leaseHost) Role(*Replica) {}

func (h *leaseHost) Members(*Replica) {}

// Woke has nothing to do.
func (h *leaseHost) Woke(*Replica) {}

func newLeaseWorld(t *testing.T) (*leaseWorld, *leaseHost) {
	w := &leaseWorld{t: t, replicas: map[uint64]*Replica{}, lost: map[uint64]bool{}}
	h := &leaseHost{w: w}
	members := []Member{{ID: 1, Server: 1}, {ID: 2, Server: 2}, {ID: 3, Server: 3}}
	for _, m := range members {
		r, err := New(Config{
			Group: 9, ID: m.ID, Members: members, Machine: &ledger{world: &world{t: t, hashes: map[uint64]uint64{}, acked: map[uint64]bool{}}}, Meta: []byte("birth"), Boot: m.ID, Load: &Load{},
			LeaseNanos: 700, Pin: func(uint64, Role) int { return 15 },
		})
		if err != nil {
			t.Fatal(err)
		}
		w.replicas[m.ID] = r
		r.Start(h, h)
	}
	w.carry(h)
	return w, h
}

// carry completes all writes and delivers all messages until none are left.
func (w *leaseWorld) carry(h *leaseHost) {
	for moved := true; moved; {
		moved = false
		for id := uint64(1); id <= 3; id++ {
			if r := w.replicas[id]; len(r.writer.pending) > 0 {
				r.Persisted(h.ticket, h)
				moved = true
			}
		}
		sent := w.sent
		w.sent = nil
		for _, m := range sent {
			if !w.lost[m.GetTo()] && !w.lost[m.GetFrom()] {
				w.replicas[m.GetTo()].Receive(ident.Server(m.GetFrom()), m, h)
				moved = true
			}
		}
	}
}

func (w *leaseWorld) tick(h *leaseHost, n int) {
	for range n {
		for id := uint64(1); id <= 3; id++ {
			w.replicas[id].Tick(h)
		}
		w.carry(h)
	}
}

// lead has a replica lead the group.
func (w *leaseWorld) lead(h *leaseHost, id uint64) *Replica {
	w.tick(h, 12) // what they may have promised before they started has passed
	r := w.replicas[id]
	r.Campaign(h)
	w.carry(h)
	if !r.Serving() {
		w.t.Fatalf("replica %d does not serve", id)
	}
	return r
}

// read reports whether a read at a time is answered, and how many messages it took.
func (w *leaseWorld) read(h *leaseHost, r *Replica, mono int64) (answered bool, messages int) {
	return w.readAt(h, r, event.Time{Mono: mono})
}

// readAt is read with both clocks.
func (w *leaseWorld) readAt(h *leaseHost, r *Replica, now event.Time) (answered bool, messages int) {
	r.Reads.Read(func(ok bool) { answered = ok })
	r.Flush(now, h)
	messages = len(w.sent)
	w.carry(h)
	return answered, messages
}

func TestLeaseSavesRoundsUntilItEnds(t *testing.T) {
	w, h := newLeaseWorld(t)
	r := w.lead(h, 1)
	for _, step := range []struct {
		mono  int64
		round bool
	}{{1000, true}, {1001, false}, {1699, false}, {1700, true}, {2399, false}, {2500, true}} {
		answered, messages := w.read(h, r, step.mono)
		if !answered || messages > 0 != step.round {
			t.Fatalf("read at %d: answered %v with %d messages, a round is needed: %v", step.mono, answered, messages, step.round)
		}
	}
	w.lost[1] = true
	if answered, _ := w.read(h, r, 3300); answered {
		t.Fatal("a leader that reaches nobody answers behind its lease")
	}
}

func TestLeaseEndsByEitherClock(t *testing.T) {
	for _, test := range []struct {
		name       string
		mono, wall int64 // how far each clock moves after the start of the lease
		round      bool
	}{
		{name: "both clocks within the lease", mono: 699, wall: 699},
		{name: "a small step back", mono: 500, wall: 100},
		{name: "a suspend, or a step ahead", mono: 1, wall: 700, round: true},
		{name: "a step back", mono: 1, wall: -1, round: true},
		{name: "a pause that a step back hides", mono: 700, wall: 1, round: true},
	} {
		w, h := newLeaseWorld(t)
		r := w.lead(h, 1)
		start := event.Time{Mono: 1000, Wall: 1e18}
		w.readAt(h, r, start)

		now := event.Time{Mono: start.Mono + test.mono, Wall: start.Wall + test.wall}
		if answered, messages := w.readAt(h, r, now); !answered || messages > 0 != test.round {
			t.Errorf("%s: answered %v with %d messages, a round is needed: %v", test.name, answered, messages, test.round)
		}
		if answered, messages := w.readAt(h, r, now); !answered || messages > 0 {
			t.Errorf("%s: the next read is answered %v with %d messages, want it answered by the lease", test.name, answered, messages)
		}
	}
}

// TestLeaseCountsFromTheRoundThatWasAnswered delays the responses to one round until the next has begun, and drops those of the next.
func TestLeaseCountsFromTheRoundThatWasAnswered(t *testing.T) {
	w, h := newLeaseWorld(t)
	r := w.lead(h, 1)
	first, second := 0, 0
	r.Reads.Read(func(bool) { first++ })
	r.Flush(event.Time{Mono: 1000}, h)
	early := w.sent
	w.sent = nil
	r.Reads.Read(func(bool) { second++ })
	r.Flush(event.Time{Mono: 1600}, h)
	w.sent = early // what the second round sent is lost
	w.carry(h)
	if first != 1 || second != 0 {
		t.Fatalf("the reads of the two rounds are answered %d and %d times", first, second)
	}
	w.lost[1] = true
	if answered, _ := w.read(h, r, 1750); answered {
		t.Fatal("the answer to a round of 1000 is taken for a lease from 1600 on")
	}
}

// TestTickJudgesNoLease pauses a leader beyond its lease, and ticks it before it learns the current time.
func TestTickJudgesNoLease(t *testing.T) {
	w, h := newLeaseWorld(t)
	r := w.lead(h, 1)
	if answered, _ := w.read(h, r, 1000); !answered {
		t.Fatal("a read of a leader is not answered")
	}
	w.lost[1] = true // and others lead by now
	answered := false
	r.Reads.Read(func(ok bool) { answered = ok })
	for range 3 {
		r.Tick(h)
		w.carry(h)
	}
	if answered {
		t.Fatal("a tick answers a read by a lease that may have ended long ago")
	}
}

// TestLeaseDoesNotProveAQuorum asks a leader with a lease whether it can reach a majority.
func TestLeaseDoesNotProveAQuorum(t *testing.T) {
	w, h := newLeaseWorld(t)
	r := w.lead(h, 1)
	w.read(h, r, 1000)
	there := 0
	consult := func(mono int64) {
		r.Reads.ReadQuorum(func(ok bool) { there++ })
		r.Flush(event.Time{Mono: mono}, h)
		w.carry(h)
	}
	if consult(1001); there != 1 {
		t.Fatal("a majority answers, and that is not said")
	}
	w.lost[1] = true
	if consult(1002); there != 1 {
		t.Fatal("the lease stands for a majority that does not answer")
	}
}

// TestPlantedLeaseByTheWallClockIsNone has the wall clock stand still while the lease ends.
func TestPlantedLeaseByTheWallClockIsNone(t *testing.T) {
	plants.Put(t, "lease-jump")
	w, h := newLeaseWorld(t)
	r := w.lead(h, 1)
	w.read(h, r, 1000)
	w.lost[1] = true
	if answered, _ := w.read(h, r, 3300); !answered {
		t.Fatal("the planted fault does nothing")
	}
}

func TestLeaseEndsForTheTermWithATransfer(t *testing.T) {
	w, h := newLeaseWorld(t)
	r := w.lead(h, 1)
	w.read(h, r, 1000)
	w.lost[2] = true
	r.Transfer(2, h)
	w.sent = nil
	if _, messages := w.read(h, r, 1001); messages == 0 {
		t.Fatal("a leader that may have a successor reads without a round")
	}
	w.lost[2] = false
	if _, messages := w.read(h, r, 1002); messages == 0 {
		t.Fatal("the lease is back in the same term")
	}
}

func TestReplicaThatStartsKeepsPromisesThatItForgot(t *testing.T) {
	w, h := newLeaseWorld(t)
	r := w.replicas[2]
	vote := &pb.Message{
		Type: pb.MsgPreVote.Enum(), To: new(uint64(2)), From: new(uint64(3)), Term: new(uint64(7)), Index: new(uint64(100)), LogTerm: new(uint64(6)),
	}
	for tick := range 11 {
		w.sent = nil
		r.Receive(3, vote, h)
		if len(w.sent) != 0 {
			t.Fatalf("it answers a candidate %d ticks after its start", tick)
		}
		r.Campaign(h)
		if len(w.sent) != 0 {
			t.Fatalf("it stands for election %d ticks after its start", tick)
		}
		r.Tick(h)
	}
	w.sent = nil
	r.Receive(3, vote, h)
	if len(w.sent) != 1 {
		t.Fatal("it never answers a candidate")
	}
}

func TestLateResponseDoesNotFreeAFollowerToVote(t *testing.T) {
	for _, kind := range []pb.MessageType{pb.MsgPreVoteResp, pb.MsgVoteResp, pb.MsgAppResp, pb.MsgHeartbeatResp} {
		w, h := newLeaseWorld(t)
		leader, follower := w.lead(h, 1), w.replicas[2]
		w.read(h, leader, 1000)

		late := &pb.Message{Type: kind.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: new(leader.Term() + 1), Reject: new(true)}
		if beat, isBeat := BeatOf(w.replicas[3], late); isBeat {
			follower.ReceiveBeat(3, &beat, h)
		} else {
			follower.Receive(3, late, h)
		}
		w.lost[1] = true
		w.replicas[3].enterTerm(late.GetTerm())
		w.replicas[3].Advance(h)
		w.replicas[3].Campaign(h)
		w.carry(h)
		if w.replicas[3].IsLeader() {
			t.Errorf("after a late %v, a second leader is elected during the lease of the first", kind)
		}
	}
}

func TestReplicaWithAHigherTermRejoinsDespiteLeases(t *testing.T) {
	for _, leaderFails := range []bool{false, true} {
		w, h := newLeaseWorld(t)
		w.read(h, w.lead(h, 1), 1000)
		follower, ahead := w.replicas[2], w.replicas[3]
		ahead.enterTerm(9)
		ahead.Advance(h)
		w.lost[1] = leaderFails
		for range 3 { // so that the timeouts differ
			follower.Tick(h)
		}

		w.tick(h, 60)
		if ahead.Leader() == 0 || ahead.Leader() != follower.Leader() || follower.Term() <= 9 {
			t.Errorf("leader fails %t: the replicas follow %d and %d in term %d", leaderFails, follower.Leader(), ahead.Leader(), follower.Term())
		}
	}
}
