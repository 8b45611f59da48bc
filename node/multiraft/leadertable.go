package multiraft

import (
	"encoding/binary"
	"fmt"
	"slices"

	"weir/node/internal/peers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// leadersMax bounds the tracked groups. Announcements may name groups that the local catalog does not have yet.
const leadersMax = 1 << 20

// leaderTable tracks which server leads each group.
//
// It learns from leaders' announcements and from the local replicas. It never names an unreachable server, and names this server only while
// it serves the group. The highest term wins, but only as long as its server is connected and stands by it: terms fall when a group is
// rescued, or continues from older disks.
type leaderTable struct {
	self    ident.Server
	peers   *peers.Table
	known   map[ident.Group]*leadership
	changed []ident.Group // since the last eachChanged
}

// claim says that a server leads a group in a term.
type claim struct {
	server ident.Server
	term   uint64
	since  int64 // unix nanoseconds, as noticed here
	// announced is set if the server has said so itself. Otherwise the claim comes from the local replica.
	announced bool
}

// leadership is the server that led a group last.
type leadership struct {
	claim
	ended bool
	// withdrawn is set once the server has said that it has resigned. It is still the best guess until another one is announced.
	withdrawn bool
	// outbid is a claim to a lower term that came later, or zero. It is not repeated, so it is kept in case this one ends.
	outbid claim
}

// resignedTerm is the term by which an announcement says that its sender leads the group no more.
const resignedTerm = 0

// localRole is what the local replica of a group knows of its leader. It is zero without a replica.
type localRole struct {
	serves  bool         // this server serves the group as its leader
	follows ident.Server // the leader that Raft knows, or 0
}

func newLeaderTable(self ident.Server, others *peers.Table) leaderTable {
	return leaderTable{self: self, peers: others, known: map[ident.Group]*leadership{}}
}

// note records that, by the local replica, a server leads a group in a term, at a time in unix nanoseconds.
func (t *leaderTable) note(group ident.Group, server ident.Server, term uint64, now int64) {
	t.record(group, claim{server: server, term: term, since: now})
}

// record takes a claim, unless one to a higher term stands.
func (t *leaderTable) record(group ident.Group, c claim) {
	l := t.known[group]
	if l == nil {
		if len(t.known) >= leadersMax {
			return
		}
		l = &leadership{}
		t.known[group] = l
	}

	stands := !l.ended && !l.withdrawn && (l.server == t.self || t.peers.Get(l.server) != nil)
	if c.term < l.term && stands {
		l.outbid = c
		return
	}
	if l.server != c.server || l.term != c.term {
		*l = leadership{claim: c}
	}
	l.announced = l.announced || c.announced
	l.ended, l.withdrawn = false, false
	t.changed = append(t.changed, group)
}

// groupAppeared is called when a group becomes known here. Its leader may have been announced earlier.
func (t *leaderTable) groupAppeared(group ident.Group) {
	if t.knows(group) {
		t.changed = append(t.changed, group)
	}
}

// serverDown forgets a server as the leader of whatever it led.
func (t *leaderTable) serverDown(server ident.Server) {
	before := len(t.changed)
	for group, l := range t.known { // order-free: the changes are sorted below
		l.ended = l.ended || l.server == server
		t.withdraw(group, server)
	}
	slices.Sort(t.changed[before:])
}

// resigned records that this server no longer leads a group.
func (t *leaderTable) resigned(group ident.Group) {
	if l := t.known[group]; l != nil && l.server == t.self {
		l.ended = true
	}
	t.withdraw(group, t.self)
}

// withdraw ends the claim of a server to a group, in favour of one that it has outbid.
func (t *leaderTable) withdraw(group ident.Group, server ident.Server) {
	l := t.known[group]
	if l == nil {
		return
	}
	if l.outbid.server == server {
		l.outbid = claim{}
	}
	if l.server != server {
		return
	}

	l.withdrawn = true
	if next := l.outbid; next.server != 0 {
		t.record(group, next)
	}
}

// forget forgets a deleted group.
func (t *leaderTable) forget(group ident.Group) { delete(t.known, group) }

// keepAnnounced is forget for a group whose id stands for another stream on the other servers, or is yet to. The leader of that stream may
// have announced itself already, and does not repeat it.
func (t *leaderTable) keepAnnounced(group ident.Group) {
	l := t.known[group]
	if l == nil {
		return
	}

	t.forget(group)
	if l.announced && !l.withdrawn {
		t.record(group, l.claim)
	}
	if l.outbid.announced {
		t.record(group, l.outbid)
	}
}

// knows reports whether a leader of the group has been noted, even if it no longer leads.
func (t *leaderTable) knows(group ident.Group) bool { return t.known[group] != nil }

// term returns the term of the most recent leader of a group, or 0.
func (t *leaderTable) term(group ident.Group) uint64 {
	if l := t.known[group]; l != nil {
		return l.term
	}
	return 0
}

// last returns the most recent leader of a group that is not known to have resigned, or 0. It may be unreachable.
func (t *leaderTable) last(group ident.Group) ident.Server {
	if l := t.known[group]; l != nil && !l.ended {
		return l.server
	}
	return 0
}

// leader returns the server that leads a group, or 0 if no reachable one is known.
func (t *leaderTable) leader(group ident.Group, local localRole) ident.Server {
	if local.serves {
		return t.self
	}
	for _, server := range [...]ident.Server{t.last(group), local.follows} {
		if server != 0 && server != t.self && t.peers.Get(server) != nil {
			return server
		}
	}
	return 0
}

// since returns the time from which on the leader of a group has led it, in unix nanoseconds, or 0 if that is not known.
func (t *leaderTable) since(group ident.Group, local localRole) int64 {
	if l := t.known[group]; l != nil && l.server == t.leader(group, local) {
		return l.since
	}
	return 0
}

// hasChanges reports whether eachChanged has any groups to visit.
func (t *leaderTable) hasChanges() bool { return len(t.changed) > 0 }

// eachChanged calls do for each group whose leader has changed since the last call. do may cause further changes.
func (t *leaderTable) eachChanged(do func(group ident.Group)) {
	for i := 0; i < len(t.changed); i++ {
		do(t.changed[i])
	}
	t.changed = t.changed[:0]
}

// appendAnnouncement appends a leadership to the payload of a peerwire.Lead frame.
func appendAnnouncement(dst []byte, group ident.Group, term uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(group)), term)
}

// receive records the announcements in the payload of a peerwire.Lead frame.
func (t *leaderTable) receive(from ident.Server, payload []byte, now int64) error {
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
		if term == resignedTerm {
			t.withdraw(ident.Group(group), from)
		} else {
			t.record(ident.Group(group), claim{server: from, term: term, since: now, announced: true})
		}
	}
	return nil
}
