package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/effect"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
)

// soleRun drives a sole voter at random, also from inside its sink, and records all that its owner can see.
type soleRun struct {
	instant
	rng      *rand.Rand
	now      int64
	trace    []string
	bypassed int // entries
}

func (s *soleRun) note(values ...any) { s.trace = append(s.trace, fmt.Sprintln(values...)) }

func (s *soleRun) Persist(w wal.Write) event.Ticket {
	s.note("write", w.HardState, w.Entries)
	return s.instant.Persist(w)
}

func (s *soleRun) Send(_ *Replica, _ Member, m *pb.Message) {
	s.note("send", m.GetType(), m.GetTerm(), m.GetIndex(), m.GetCommit(), len(m.Entries))
}

func (s *soleRun) Applied(r *Replica, batch *Batch, _ *effect.List) {
	s.note("applied", r.Applied(), batchLen(batch))
	if r.node.bypassed() {
		s.bypassed++
	}
	for s.rng.IntN(3) == 0 {
		s.act()
	}
}

func (s *soleRun) act() {
	r := s.self
	s.now += 1e9
	switch n := s.rng.IntN(100); {
	case n < 35:
		r.Proposals.Publish(&Published{Subject: []byte("s"), Payload: make([]byte, s.rng.IntN(12))})
		r.Flush(event.Time{Mono: s.now, Wall: s.now}, s)
	case n < 40:
		r.Proposals.Propose(&command.Command{Kind: command.Tick}, nil)
	case n < 45:
		r.Reads.Read(func(ok bool) { s.note("read", ok) })
	case n < 50:
		r.node.endBypass()
	case n < 55:
		r.Unreachable(3) // any input ends the bypass
	case n < 56 && !r.advancing:
		r.CatchUp(s) // or this sink would call Flush after the end of the term
		r.DropWaiting(s)
	case n < 58 && !r.advancing:
		r.Receive(3, &pb.Message{Type: pb.MsgPreVote.Enum(), From: new(uint64(3)), To: new(r.ID()), Term: new(r.Term() + 1)}, s)
	case n < 60 && !r.advancing:
		s.note(r.ChangeMembers(Change{Kind: AddLearner, Member: Member{ID: 2, Server: 2}}, s))
	case n < 80 && !r.advancing:
		s.note(r.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 2, Server: 2}}, s))
	default:
		r.Advance(s)
	}
}

func runSole(t *testing.T, seed uint64, disabled bool) *soleRun {
	s := &soleRun{rng: rand.New(rand.NewPCG(seed, 0))}
	r, err := New(Config{
		Group: 7, ID: 1, Members: []Member{{ID: 1, Server: 1}}, Machine: &idler{}, Boot: 1, Load: &Load{}, ApartBytes: 8,
		Volatile: seed%4 == 0, Async: seed%4 == 1, Postpones: func([]byte) bool { return s.rng.IntN(5) == 0 },
	})
	if err != nil {
		t.Fatal(err)
	}
	s.self, r.node.bypass.disabled = r, disabled
	r.Start(s, s)

	for range 400 {
		s.act()
		for s.written < s.tickets && s.rng.IntN(3) == 0 {
			s.written++
			r.Persisted(s.written, s)
		}
		r.Audit()
		own, _ := r.Progress(r.ID())
		s.note(r.status, own.Match, own.Next, r.MembersSettled())
	}
	return s
}

// TestBypassEqualsRaft plays each seed with and without the bypass, on durable, volatile and asynchronous logs.
func TestBypassEqualsRaft(t *testing.T) {
	for seed := range gate.Sample(t, 100) {
		got, want := runSole(t, seed, false), runSole(t, seed, true)
		if got.bypassed == 0 || want.bypassed > 0 {
			t.Fatalf("seed %d: %d entries bypass Raft, and %d in the run that must not", seed, got.bypassed, want.bypassed)
		}
		for i := range min(len(got.trace), len(want.trace)) {
			if got.trace[i] != want.trace[i] {
				t.Fatalf("seed %d, after\n%v\ngot  %swant %s", seed, got.trace[max(i-8, 0):i], got.trace[i], want.trace[i])
			}
		}
		if !slices.Equal(got.trace, want.trace) {
			t.Fatalf("seed %d: %d events, want %d", seed, len(got.trace), len(want.trace))
		}
	}
}

// A member leaves and returns within a term, and its response to a read round from before arrives after that.
func TestRoundBeforeBypassConfirmsNoRead(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	change := func(kind ChangeKind, id uint64) {
		t.Helper()
		if err := a.replica.ChangeMembers(Change{Kind: kind, Member: Member{ID: id, Server: ident.Server(id)}}, a); err != nil {
			t.Fatal(err)
		}
		for range 4 { // a member that returns needs a snapshot
			w.work(1, 2, 3)
			a.checkpoint()
			w.host(id).install()
			a.tick()
		}
		w.work(1, 2, 3)
	}
	w.elect(1, 2)
	change(Remove, 3)

	a.read()
	a.flush()
	w.deliver()
	late := slices.Clone(w.net)
	change(Remove, 2)
	a.propose()
	w.work(1)
	if !a.replica.node.bypassed() || len(late) != 1 || w.reads != 1 {
		t.Fatalf("bypass %v, %d responses held, %d reads answered", a.replica.node.bypassed(), len(late), w.reads)
	}
	change(AddLearner, 2)
	change(Promote, 2)

	a.read()
	a.flush()
	w.net = late
	if w.deliver(); w.reads != 1 {
		t.Fatal("a response from before the read confirms it")
	}
	a.tick()
	if w.work(1, 2); w.reads != 2 {
		t.Error("a new response does not confirm the read")
	}
}

func TestBypassWaitsUntilRaftHasNoWork(t *testing.T) {
	w := newWorld(t, 1, options{members: 1})
	w.work(1)
	r := w.host(1).replica

	idle := r.mayBypass()
	r.advancing = true
	if !idle || r.mayBypass() {
		t.Errorf("the bypass may begin when idle: %t, in the middle of a Ready: %t", idle, r.mayBypass())
	}

	r.node.raw.ReadIndex(nil)
	if r.node.beginBypass(); r.node.bypassed() {
		t.Error("the bypass has begun although Raft has a Ready")
	}
}
