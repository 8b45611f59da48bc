package modelcheck

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/model/command"
	"weir/model/effect"
	"weir/node/event"
	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

const (
	servers    = 3
	group      = 9
	leaseNanos = int64(1e9)
)

// Steps and inputs that no scope limits.
const (
	deliver      = events + iota // a message arrives
	sync                         // the oldest pending write becomes durable
	forgetLeader                 // the part of a Timeout that all followers take
	wait                         // the part of a Lapse that all servers take
	save                         // the server takes a checkpoint
	release                      // all Delays end
)

// input is an event for a server.
type input struct {
	kind Event
	// arg is the number of the packet that is delivered, the index that a read must see, or the position of a Change in changes.
	arg uint32
}

// changes are the membership changes that a leader may attempt.
var changes = [...]struct {
	kind replica.ChangeKind
	id   uint64
	verb string
}{{replica.AddLearner, 3, "add"}, {replica.Promote, 3, "promote"}, {replica.Remove, 3, "remove"}, {replica.Remove, 1, "remove"}}

// packet is a message between servers, as it is encoded on the wire.
type packet struct {
	from, to uint64
	beat     bool
	data     []byte
	snapshot []entry  // the content of the snapshot that the message offers
	request  *request // a forwarded read, in place of data
}

// saved is a durable checkpoint.
type saved struct {
	mark    checkpoint.Mark
	members []replica.Member
	entries []entry
}

// server is a real replica on a modelled disk. It implements replica.Sink, and checks the rules that concern one server alone.
type server struct {
	id       uint64
	leases   bool
	mayStop  bool
	timesOut bool // the next tick starts an election
	now      event.Time
	replica  *replica.Replica
	machine  *ledger

	log     wal.Group
	saved   saved
	boots   uint64
	pending []wal.Write  // not synced yet, oldest first
	synced  event.Ticket // of the write before them
	wanted  bool         // the replica asks for a checkpoint

	// What the checks need to remember.
	proposals uint8
	undoing   int      // how many of the next callers are told that their command was not carried out
	undone    uint64   // such commands
	reads     []uint32 // the index that each unanswered read must see
	changedAt uint64   // index of the newest applied membership change
	promoted  bool     // the latest input began a promotion
	promised  bool     // a lease may rest on a response that this process has sent
	violation string

	sent []packet
}

func newServer(id uint64, scope *Scope) *server {
	s := &server{id: id, leases: scope.Counts[Pause]+scope.Counts[Lapse] > 0, now: event.Time{Mono: 1, Wall: 1}, log: wal.Group{ID: group}}
	s.mayStop = scope.Counts[Rollback] > 0
	for member := uint64(1); member < servers || member == servers && !scope.Spare; member++ {
		s.saved.members = append(s.saved.members, replica.Member{ID: member, Server: ident.Server(member)})
	}
	s.start()
	// With leases, a replica that has just started neither votes nor campaigns for an election timeout.
	for i := 0; s.leases && i <= replica.ElectionTicksDefault; i++ {
		s.replica.Tick(s)
	}
	return s
}

// start starts the replica from what is durable.
func (s *server) start() {
	s.boots++
	s.promised = false
	s.machine, s.pending, s.reads, s.changedAt = &ledger{s.saved.entries}, nil, nil, 0
	config := replica.Config{
		Group: group, ID: s.id, Members: s.saved.members, Machine: s.machine, Log: s.log, Snapshot: s.saved.mark,
		Boot: s.boots<<8 | s.id, Load: &replica.Load{},
		NeedCheckpoint: func(*replica.Replica) { s.wanted = true },
		Pin:            s.electionTicks,
	}
	if s.leases {
		config.LeaseNanos = leaseNanos
	}
	s.replica = must(replica.New(config))
	s.replica.Start(s, s)
}

// electionTicks is the replica's election timeout. Only a Timeout or a Lapse starts an election.
func (s *server) electionTicks(uint64, replica.Role) int {
	if s.timesOut {
		return 1
	}
	return 1 << 20
}

// wait lets an election timeout pass. A leader gets no ticks, as if it were paused.
func (s *server) wait() {
	s.now.Mono += 2 * leaseNanos
	s.promised = false
	for i := 0; !s.replica.IsLeader() && i <= replica.ElectionTicksDefault; i++ {
		s.replica.Tick(s)
	}
}

// must panics on an error, which handle reports as a violation.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (s *server) fail(format string, args ...any) {
	if s.violation == "" {
		s.violation = fmt.Sprintf("server %d ", s.id) + fmt.Sprintf(format, args...)
	}
}

// handle carries out one input as the engine would in one step.
func (s *server) handle(in input, packets []packet) {
	defer func() {
		if v := recover(); v != nil {
			s.fail("stops: %v", v)
		}
	}()
	s.sent, s.promoted = nil, false
	r, commit := s.replica, s.replica.Commit()
	switch in.kind {
	case deliver:
		s.receive(&packets[in.arg])
	case sync:
		s.sync()
	case Propose:
		s.propose()
	case Read:
		s.read(request{mustSee: in.arg})
	case Forward:
		s.forward(in.arg)
	case Change:
		c := changes[in.arg]
		err := r.ChangeMembers(replica.Change{Kind: c.kind, Member: replica.Member{ID: c.id, Server: ident.Server(c.id)}}, s)
		if s.promoted = err == nil && c.kind == replica.Promote; err == nil {
			s.checkOneChange()
		}
	case Heartbeat:
		r.Tick(s)
	case forgetLeader:
		r.ForgetLeader(s)
	case Timeout:
		r.Campaign(s)
	case wait:
		s.wait()
	case Lapse:
		s.timesOut = true
		r.Tick(s)
		s.timesOut = false
	case Crash:
		s.start()
	case Rollback:
		s.log.Entries, s.log.HardState.Commit = s.log.Entries[:min(1, len(s.log.Entries))], min(1, s.log.HardState.Commit)
		s.start()
	case Pause:
		if s.now.Mono += 2 * leaseNanos; r.Reads.Leased(s.now) {
			s.fail("relies on a lease that has expired")
		}
	}
	r = s.replica
	r.Flush(s.now, s)
	if in.kind == save || s.wanted {
		r.Checkpoints.Take()
		r.Checkpoints.Saved()
		s.saved, s.wanted = saved{r.Applied(), r.Members(), s.machine.entries}, false
	}
	if len(s.pending) == 0 {
		s.synced = 0 // Otherwise equal states would differ by the number of writes that led to them.
	}
	if err := r.Broken(); err != nil && !s.mayStop {
		s.fail("stops: %v", err)
	}
	// A replica without a leader votes at once. The stale read that can follow takes more events than a search can afford.
	if s.promised && r.Leader() == 0 {
		s.fail("is free to vote while its leader may hold a lease")
	}
	if r.IsLeader() && r.Commit() > commit && !s.appended(r.Commit(), r.Term()) {
		s.fail("commits entry %d, of an earlier term, by counting its copies", r.Commit())
	}
}

func (s *server) receive(p *packet) {
	if p.request != nil {
		if s.replica.IsLeader() { // any other server returns the request
			s.read(*p.request)
		}
		return
	}
	if p.beat {
		var b raftwire.Beat
		must(raftwire.NextBeat(p.data, &b))
		s.replica.ReceiveBeat(ident.Server(p.from), &b, s)
		return
	}
	m := must(raftwire.ParseMessage(p.data))
	if !s.replica.Receive(ident.Server(p.from), m, s) {
		return
	}
	about := m.GetSnapshot().GetMetadata()
	mark, members := checkpoint.Mark{Index: about.GetIndex(), Term: about.GetTerm()}, must(raftwire.ParseMembers(m.GetSnapshot().GetData()))
	s.saved, s.machine = saved{mark, members, p.snapshot}, &ledger{p.snapshot}
	s.replica.Install(&replica.Installation{Machine: s.machine, Mark: mark, Members: members, Server: ident.Server(p.from), Message: m}, s)
}

func (s *server) sync() {
	w, was := &s.pending[0], s.log.HardState
	s.pending = s.pending[1:]
	if now := w.HardState; w.HasHardState && (now.Term < was.Term || now.Term == was.Term && was.Vote != 0 && now.Vote != was.Vote) {
		s.fail("withdraws its vote for server %d in term %d", was.Vote, was.Term)
	}
	s.log = written(s.log, w)
	s.synced++
	s.replica.Persisted(s.synced, s)
}

// written returns a log after a write.
func written(log wal.Group, w *wal.Write) wal.Group {
	if w.Reset {
		log = wal.Group{ID: group, Compact: w.Compact}
	}
	if w.HasHardState {
		log.HardState, log.HasHardState = w.HardState, true
	}
	if len(w.Entries) > 0 {
		log.Entries = slices.Concat(log.Entries[:w.Entries[0].Index-log.Compact-1], w.Entries)
	}
	return log
}

// entries returns the log, including what is not synced yet.
func (s *server) entries() []wal.Entry {
	log := s.log
	for i := range s.pending {
		log = written(log, &s.pending[i])
	}
	return log.Entries
}

func (s *server) appended(index, term uint64) bool {
	return slices.ContainsFunc(s.entries(), func(e wal.Entry) bool { return e.Index == index && e.Term == term })
}

// durable returns the entries that survive a crash, from index 1.
func (s *server) durable() []entry {
	all := slices.Clone(s.saved.entries)
	for _, e := range s.log.Entries {
		if e.Index != uint64(len(all)+1) {
			continue
		}
		if all = append(all, entry{term: e.Term}); e.Type == uint8(pb.EntryNormal) {
			all[e.Index-1].commands = commandsOf(e.Data)
		}
	}
	return all
}

func (s *server) checkOneChange() {
	open := 0
	for _, e := range s.entries() {
		if e.Type != uint8(pb.EntryNormal) && e.Index > s.machine.Applied() {
			open++
		}
	}
	if open > 1 {
		s.fail("begins a membership change before the previous one is applied")
	}
}

func (s *server) propose() {
	s.proposals++
	number := uint8(s.id)*(countMax+1) + s.proposals
	s.replica.Proposals.Propose(&command.Command{Kind: command.Publish, Subject: []byte("s"), Payload: []byte{number}}, func(result *effect.Effect) {
		if result != nil && s.machine.entries[s.machine.Applied()-1].commands&(1<<number) == 0 {
			s.fail("acknowledges a command that is not in the applied entry")
		}
		if result == nil && s.undoing > 0 {
			s.undoing--
			s.undone |= 1 << number
		}
	})
}

// Persist implements replica.Sink.
func (s *server) Persist(w wal.Write) event.Ticket {
	w.Entries = slices.Clone(w.Entries)
	s.pending = append(s.pending, w)
	return s.synced + event.Ticket(len(s.pending))
}

// Applied implements replica.Sink.
func (s *server) Applied(r *replica.Replica, batch *replica.Batch, _ *effect.List) {
	s.machine.entries[s.machine.Applied()-1].term = r.Applied().Term
	for i := 0; batch != nil && i < batch.Len(); i++ {
		batch.Origin(int32(i)).Done(&effect.Effect{})
	}
}

// ProposalDropped implements replica.Sink.
func (s *server) ProposalDropped(_ *replica.Replica, batch *replica.Batch) { s.undoing = batch.Len() }

// Members implements replica.Sink.
func (s *server) Members(*replica.Replica) { s.changedAt = s.machine.Applied() }

// Role implements replica.Sink.
func (s *server) Role(*replica.Replica) {}

// Woke implements replica.Sink.
func (s *server) Woke(*replica.Replica) {}

// Send implements replica.Sink.
func (s *server) Send(r *replica.Replica, to replica.Member, m *pb.Message) {
	p, hard := packet{from: s.id, to: to.ID}, s.log.HardState
	switch promise := !m.GetReject() && hard.Term <= m.GetTerm(); m.GetType() {
	case pb.MsgVoteResp:
		if promise && (hard.Term < m.GetTerm() || hard.Vote != to.ID) {
			s.fail("sends a vote that is not on its disk")
		}
	case pb.MsgAppResp:
		if promise && m.GetIndex() > max(s.saved.mark.Index, s.log.Compact+uint64(len(s.log.Entries))) {
			s.fail("acknowledges entry %d, which is not on its disk", m.GetIndex())
		}
	case pb.MsgHeartbeatResp:
		s.promised = s.promised || s.leases && len(m.GetContext()) > 0
	case pb.MsgSnap:
		p.snapshot = s.saved.entries
		if !slices.ContainsFunc(s.saved.members, func(m replica.Member) bool { return m.ID == to.ID }) {
			s.fail("offers server %d a snapshot in which it is not a member", to.ID)
		}
	}
	if b, ok := replica.BeatOf(r, m); ok {
		p.beat, p.data = true, raftwire.AppendBeat(nil, &b)
	} else {
		p.data = raftwire.AppendMessage(nil, m)
	}
	s.sent = append(s.sent, p)
}
