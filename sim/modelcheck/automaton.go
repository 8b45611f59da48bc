package modelcheck

import (
	"reflect"
	"slices"
)

// local is one state of one server. A replica cannot be copied, so the state is rebuilt from the inputs that first led to it.
type local struct {
	parent uint32 // itself for the initial state
	via    input
	edges  []edge

	// What the rest of the search needs to know about the state.
	view
	commit                   uint64
	durableCommit, changedAt uint64
	serving, unsynced        bool
	settled, promoted        bool
	violation                string
}

// view is the part of a server's state that checkState and checkDurable may read.
type view struct {
	durable, applied []entry
	term, undone     uint64
	voters           uint8 // one bit for each server
	leader           bool
}

// permits reports whether an event can happen at a server in this state.
func (l *local) permits(e Event) bool {
	switch e {
	case Propose, Change:
		return l.serving
	case Heartbeat, Pause:
		return l.leader
	case Timeout, Lapse, Forward:
		return !l.leader
	}
	return e == Read || e == Crash
}

// edge is the memoized result of an input.
type edge struct {
	in   input
	to   uint32
	sent []uint32 // packets
}

// automaton numbers the states of all servers, and the packets, as the search discovers them. State i is the initial one of server i+1.
type automaton struct {
	scope      Scope
	locals     []*local
	packets    []packet
	localIDs   map[uint64]uint32 // by fingerprint
	packetIDs  map[uint64]uint32
	hasher     fingerprinter
	executions int
}

func newAutomaton(scope Scope) *automaton {
	a := &automaton{
		scope: scope, localIDs: map[uint64]uint32{}, packetIDs: map[uint64]uint32{}, hasher: fingerprinter{fields: map[reflect.Type][]int{}},
	}
	for i := range uint32(servers) {
		a.number(newServer(uint64(i+1), &scope), i, input{})
	}
	return a
}

// next returns the result of an input in a state. It runs the real code the first time that it is asked.
func (a *automaton) next(state uint32, in input) *edge {
	l := a.locals[state]
	if i := slices.IndexFunc(l.edges, func(e edge) bool { return e.in == in }); i >= 0 {
		return &l.edges[i]
	}
	a.executions++
	l.edges = append(l.edges, a.execute(a.rebuild(state), state, in))
	return &l.edges[len(l.edges)-1]
}

// execute gives an input to a server that is in the given state.
func (a *automaton) execute(s *server, state uint32, in input) edge {
	s.handle(in, a.packets)
	e := edge{in: in}
	for _, p := range s.sent {
		sum := a.hasher.add(0, reflect.ValueOf(p))
		if _, known := a.packetIDs[sum]; !known {
			a.packetIDs[sum], a.packets = uint32(len(a.packets)), append(a.packets, p)
		}
		e.sent = append(e.sent, a.packetIDs[sum])
	}
	s.sent = nil
	e.to = a.number(s, state, in)
	return e
}

// rebuild returns a real server in the given state.
func (a *automaton) rebuild(state uint32) *server {
	if state < servers {
		return newServer(uint64(state+1), &a.scope)
	}
	s := a.rebuild(a.locals[state].parent)
	s.handle(a.locals[state].via, a.packets)
	return s
}

// number returns the number of the server's state, which it reached from parent.
func (a *automaton) number(s *server, parent uint32, via input) uint32 {
	sum := a.hasher.add(0, reflect.ValueOf(s))
	if id, known := a.localIDs[sum]; known {
		return id
	}
	r := s.replica
	l := &local{
		parent: parent, via: via, view: view{durable: s.durable(), applied: s.machine.entries, term: r.Term(), undone: s.undone, leader: r.IsLeader()},
		durableCommit: max(s.log.HardState.Commit, s.saved.mark.Index), changedAt: s.changedAt, promoted: s.promoted,
		commit: r.Commit(), serving: r.Serving(), unsynced: len(s.pending) > 0, settled: r.MembersSettled(), violation: s.violation,
	}
	for _, m := range r.Members() {
		if !m.Learner {
			l.voters |= 1 << (m.ID - 1)
		}
	}
	a.localIDs[sum], a.locals = uint32(len(a.locals)), append(a.locals, l)
	return a.localIDs[sum]
}
