package repair

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// fakeWorld is three servers with a clock. Frames and disk operations wait until deliver carries them out.
type fakeWorld struct {
	servers []*fakeServer
	now     int64
	log     []string
}

// fakeServer is one server as its Repairer sees it.
type fakeServer struct {
	*fakeWorld
	step      *step.Context
	id        ident.Server
	repairer  *Repairer
	replicas  map[ident.Group]*fakeReplica
	postponed map[ident.Group]int64
	in        []fakeFrame
	ops       []event.Op
	tickets   event.Ticket
	down      bool
}

type fakeFrame struct {
	from  ident.Server
	frame peerwire.Frame
}

// fakeReplica is a replica whose Raft id is that of its server.
type fakeReplica struct {
	id         ident.Server
	leader     ident.Server // also its Raft id
	members    []replica.Member
	applied    uint64
	spoiled    uint64                   // by how much its state is wrong
	rotten     map[msgstore.BlockID]int // damaged blocks; 0 is the checkpoint
	blocks     msgstore.BlockID
	blockBytes int
	stopped    bool
	replaying  bool // its blocks cannot be verified
}

func newWorld() *fakeWorld {
	w := &fakeWorld{now: 1e9}
	for id := range 3 {
		s := &fakeServer{fakeWorld: w, step: &step.Context{Mono: w.now}, id: ident.Server(id + 1), replicas: map[ident.Group]*fakeReplica{}, postponed: map[ident.Group]int64{}}
		s.repairer = New(s.step, s, Config{Server: s.id, DigestEvery: 16})
		w.servers = append(w.servers, s)
	}
	return w
}

// setNow sets the clock of all servers.
func (w *fakeWorld) setNow(now int64) {
	w.now = now
	for _, s := range w.servers {
		s.step.Mono = now
	}
}

// collectLogs adds what the servers have logged to the story.
func (w *fakeWorld) collectLogs() {
	for _, s := range w.servers {
		var out event.Outputs
		s.step.Flush(&out)
		for _, line := range out.Logs {
			w.log = append(w.log, fmt.Sprintf("%d logs: %s", s.id, line.Text))
		}
	}
}

func (w *fakeWorld) note(format string, args ...any) {
	w.collectLogs()
	w.log = append(w.log, fmt.Sprintf(format, args...))
}

func (s *fakeServer) Name(group ident.Group) string {
	if group == catalog {
		return "the catalog"
	}
	return fmt.Sprint("stream ", group)
}

func (s *fakeServer) Send(to ident.Server, f *peerwire.Frame) {
	s.collectLogs() // before those that the frame causes
	if other := s.servers[to-1]; !s.down && !other.down {
		other.in = append(other.in, fakeFrame{s.id, *f})
	}
}

func (s *fakeServer) Reachable(server ident.Server) bool { return !s.servers[server-1].down }

func (s *fakeServer) Replica(group ident.Group) Replica {
	if r := s.replicas[group]; r != nil {
		return r
	}
	return nil
}

func (s *fakeServer) Leads(group ident.Group) bool { return s.replicas[group].IsLeader() }

// Demote makes a leader hand over to the next running member.
func (s *fakeServer) Demote(group ident.Group) {
	if !s.Leads(group) {
		return
	}
	for i := range s.servers {
		next := s.servers[(int(s.id)+i)%len(s.servers)]
		if r := next.replicas[group]; r != nil && next != s && !r.stopped && !next.down {
			s.lead(group, next.id)
			return
		}
	}
}

func (w *fakeWorld) lead(group ident.Group, leader ident.Server) {
	w.note("%d leads %d", leader, group)
	for _, s := range w.servers {
		if r := s.replicas[group]; r != nil {
			r.leader = leader
		}
	}
}

func (s *fakeServer) Shared(group ident.Group) bool { return len(s.replicas[group].members) > 1 }

func (s *fakeServer) Fetch(group ident.Group, from ident.Server) {
	s.note("%d fetches %d from %d", s.id, group, from)
}

func (s *fakeServer) Checkpoint(ident.Group) {}

func (s *fakeServer) ForceCheckpoint(group ident.Group) {
	if group == catalog {
		s.note("%d writes the catalog anew", s.id)
		return
	}
	s.note("%d writes the checkpoint of group %d anew", s.id, group)
}

func (s *fakeServer) Postpone(group ident.Group, nanos int64) { s.postponed[group] = s.now + nanos }

func (s *fakeServer) Postponed(group ident.Group) bool { return s.now < s.postponed[group] }

func (s *fakeServer) Stop(group ident.Group, _ error) {
	s.Demote(group)
	s.replicas[group].stopped = true
}

func (s *fakeServer) Replace(group ident.Group) bool {
	if !s.Shared(group) {
		return false
	}
	s.note("%d asks for another replica of %d", s.id, group)
	return true
}

func (s *fakeServer) NextOnDisk(from ident.Group) (next ident.Group) {
	for group, r := range s.replicas { // order-free: the lowest is taken
		if group >= from && (next == 0 || group < next) && !r.stopped {
			next = group
		}
	}
	return next
}

func (s *fakeServer) Verifiable(group ident.Group) bool { return !s.replicas[group].replaying }

func (s *fakeServer) NextBlock(group ident.Group, after msgstore.BlockID) (msgstore.Scrub, bool) {
	return msgstore.Scrub{Block: after + 1, Size: s.replicas[group].blockBytes}, after < s.replicas[group].blocks
}

func (s *fakeServer) Submit(op event.Op) event.Ticket {
	s.tickets++
	op.Ticket = s.tickets
	s.ops = append(s.ops, op)
	return op.Ticket
}

func (r *fakeReplica) ID() uint64 { return uint64(r.id) }

func (r *fakeReplica) Leader() uint64 { return uint64(r.leader) }

func (r *fakeReplica) Member(id uint64) (replica.Member, bool) {
	at := slices.IndexFunc(r.members, func(m replica.Member) bool { return m.ID == id })
	if at < 0 {
		return replica.Member{}, false
	}
	return r.members[at], true
}

func (r *fakeReplica) Members() []replica.Member { return r.members }

func (r *fakeReplica) IsLeader() bool { return r.leader == r.id && !r.stopped }

func (r *fakeReplica) Machine() replica.Machine { return fakeMachine{of: r} }

// fakeMachine has no state but its applied index and its divergence.
type fakeMachine struct {
	replica.Machine
	of *fakeReplica
}

func (m fakeMachine) Applied() uint64 { return m.of.applied }

func (m fakeMachine) Digest() uint64 { return m.of.applied*1000 + m.of.spoiled }

// apply has all replicas of a group apply entries, and fetch what they lack of them.
func (w *fakeWorld) apply(group ident.Group, index uint64) {
	for applied := true; applied; {
		applied = false
		for _, s := range w.servers {
			if r := s.replicas[group]; r != nil && !r.stopped && !s.down && r.applied < index {
				r.applied++
				s.repairer.Applied(group, r.applied)
				applied = true
			}
		}
		w.deliver()
	}
}

// fetched completes a server's fetch: it gets the leader's state and files.
func (s *fakeServer) fetched(group ident.Group) {
	r := s.replicas[group]
	leader := s.servers[r.leader-1].replicas[group]
	if r.applied == leader.applied && !s.repairer.Accepts(group, leader.Machine()) {
		return
	}
	r.applied, r.spoiled, r.rotten = leader.applied, leader.spoiled, map[msgstore.BlockID]int{}
	s.repairer.Installed(group, true)
}

// deliver runs all pending work without advancing time.
func (w *fakeWorld) deliver() {
	for busy := true; busy; {
		busy = false
		for _, s := range w.servers {
			frames := s.in
			s.in = nil
			for _, f := range frames {
				busy = true
				s.repairer.ReceiveDigest(f.frame.Group, f.from, f.frame.Index, f.frame.Digest)
			}
			busy = s.repairer.FenceCondemned() || busy
			ops := s.ops
			s.ops = nil
			for _, op := range ops {
				busy = true
				c := event.Completion{Kind: op.Kind, Ticket: op.Ticket, Group: op.Group}
				block := op.Snapshot.Scrub.Block
				if block > s.replicas[op.Group].blocks {
					block = 0
				}
				if s.replicas[op.Group].rotten[block] > 0 {
					c.Err = fmt.Errorf("block %d: %w", block, wal.ErrCorrupt)
				}
				s.repairer.Scrubbed(&c)
			}
		}
	}
}

func (w *fakeWorld) tick(nanos int64) {
	const step = int64(100e6)
	for end := w.now + nanos; w.now < end; {
		w.setNow(w.now + step)
		for _, s := range w.servers {
			if !s.down {
				s.repairer.Tick()
			}
		}
		w.deliver()
	}
}

// show returns the log, in which equal lines are counted, and what is not whole.
func (w *fakeWorld) show() string {
	w.collectLogs()
	var out strings.Builder
	for i := 0; i < len(w.log); {
		n := 1
		for i+n < len(w.log) && w.log[i+n] == w.log[i] {
			n++
		}
		out.WriteString(w.log[i])
		if n > 1 {
			fmt.Fprintf(&out, ", %d times", n)
		}
		out.WriteString("\n")
		i += n
	}
	w.log = nil
	for _, s := range w.servers {
		for _, group := range []ident.Group{catalog, 16, 17} {
			if h := s.repairer.groups[group]; h != nil && h.State() != Healthy {
				fmt.Fprintf(&out, "%d on %d is %v\n", group, s.id, h.State())
			}
		}
	}
	return out.String()
}

var errDisk = errors.New("input/output error")
