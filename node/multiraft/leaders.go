package multiraft

import (
	"encoding/binary"
	"fmt"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

// This file tracks which server leads each Raft group.
//
// It learns from leaders' announcements and from the local replicas; the highest term wins. It never names an unreachable server, and names
// this server only while it serves the group.

// leadersMax bounds the tracked groups. Announcements may name groups that the local catalog does not have yet.
const leadersMax = 1 << 20

// leaderEnv is the part of the server that a Table uses.
type leaderEnv interface {
	// Serves reports whether this server serves a group as its leader.
	Serves(group ident.Group) bool
	// Elected returns the server that the replica here follows; 0 without a replica, or if it follows none.
	Elected(group ident.Group) ident.Server
	// Reachable reports whether there is a session with another server.
	Reachable(server ident.Server) bool
}

// Leaders has the leaders of all groups. It is not safe for concurrent use.
type Leaders struct {
	world leaderEnv
	self  ident.Server
	known map[ident.Group]*leader
	// news lists the groups whose leader has changed since the last EachNew.
	news []ident.Group
}

// leader is the server that led a group last, in a term.
type leader struct {
	server ident.Server
	term   uint64
	since  int64 // unix nanoseconds, as noticed here
	ended  bool  // it leads no more
}

// newLeaders returns an empty table for the server self.
func newLeaders(world leaderEnv, self ident.Server) *Leaders {
	return &Leaders{world: world, self: self, known: map[ident.Group]*leader{}}
}

// Note notes that a server leads a group in a term, at a time in unix nanoseconds. Older terms change nothing.
func (t *Leaders) Note(group ident.Group, server ident.Server, term uint64, now int64) {
	l := t.known[group]
	if l == nil {
		if len(t.known) >= leadersMax {
			return
		}
		l = &leader{}
		t.known[group] = l
	}
	if term < l.term {
		return
	}
	if l.server != server || l.term != term {
		*l = leader{server: server, term: term, since: now}
	}
	l.ended = false
	t.news = append(t.news, group)
}

// Appeared is called when a group becomes known here. Its leader may have been announced earlier.
func (t *Leaders) Appeared(group ident.Group) {
	if t.known[group] != nil {
		t.news = append(t.news, group)
	}
}

// Lost forgets a server as the leader of whatever it led.
func (t *Leaders) Lost(server ident.Server) {
	for _, l := range t.known { // order-free: each by itself
		l.ended = l.ended || l.server == server
	}
}

// Resigned notes that this server leads a group no more.
func (t *Leaders) Resigned(group ident.Group) {
	if l := t.known[group]; l != nil && l.server == t.self {
		l.ended = true
	}
}

// Forget forgets a group that has ended.
func (t *Leaders) Forget(group ident.Group) { delete(t.known, group) }

// Knows reports whether a leader of the group has been noted, even if it no longer leads.
func (t *Leaders) Knows(group ident.Group) bool { return t.known[group] != nil }

// Last returns the most recent leader of a group that is not known to have resigned, or 0. It may be unreachable.
func (t *Leaders) Last(group ident.Group) ident.Server {
	if l := t.known[group]; l != nil && !l.ended {
		return l.server
	}
	return 0
}

// Of returns the server that leads a group, 0 when none is known that can be reached.
func (t *Leaders) Of(group ident.Group) ident.Server {
	if t.world.Serves(group) {
		return t.self
	}
	for _, server := range [...]ident.Server{t.Last(group), t.world.Elected(group)} {
		if server != 0 && server != t.self && t.world.Reachable(server) {
			return server
		}
	}
	return 0
}

// Since returns the time from which on the leader of a group has led it, in unix nanoseconds; 0 when that is not known.
func (t *Leaders) Since(group ident.Group) int64 {
	if l := t.known[group]; l != nil && l.server == t.Of(group) {
		return l.since
	}
	return 0
}

// HasNews reports whether EachNew has any groups to visit.
func (t *Leaders) HasNews() bool { return len(t.news) > 0 }

// EachNew calls do for each group whose leader has changed since the last call. do may cause further changes.
func (t *Leaders) EachNew(do func(group ident.Group)) {
	for i := 0; i < len(t.news); i++ {
		do(t.news[i])
	}
	t.news = t.news[:0]
}

// appendLeaders appends a leadership announcement to the payload of a peerwire.Lead frame.
func appendLeaders(dst []byte, group ident.Group, term uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(group)), term)
}

// Learn records the announcements in the payload of a peerwire.Lead frame.
func (t *Leaders) Learn(from ident.Server, payload []byte, now int64) error {
	for len(payload) > 0 {
		group, n := binary.Uvarint(payload)
		if n <= 0 {
			return fmt.Errorf("%w: groups that are led", peerwire.ErrMalformed)
		}
		term, m := binary.Uvarint(payload[n:])
		if m <= 0 {
			return fmt.Errorf("%w: groups that are led", peerwire.ErrMalformed)
		}
		payload = payload[n+m:]
		t.Note(ident.Group(group), from, term, now)
	}
	return nil
}
