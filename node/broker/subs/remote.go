package subs

import (
	"slices"

	"weir/spec/assert"
	"weir/spec/ident"
)

// Mesh carries an account's messages and interest to the other servers of the cluster. Its methods change no table.
type Mesh interface {
	// Announce broadcasts a change of local interest.
	Announce(i *Interest)
	// Forward sends a message to another server. What it is given is valid during the call only. It reports false when the
	// message is dropped instead.
	Forward(to ident.Server, out *Outgoing) bool
}

// Interest summarizes a server's subscriptions to one pattern, either plain or in one queue group.
type Interest struct {
	// Pattern is a valid subject; Queue is the group, empty outside of any.
	Pattern, Queue string
	// Origin is the Sub.Origin of the subscriptions.
	Origin string
	// Count is how many members there are; 0: none any more. Outside of groups it is 1 for any number.
	Count uint64
	// Behind says that none of their clients keeps up with what it is sent.
	Behind bool
	// Slow says that one of their clients is about to be closed because it does not keep up.
	Slow bool
	// First gives these members priority over the group's members on other servers.
	First bool
	// Stream is the stream that captures the pattern, if that is the only member of HomeGroup; otherwise 0.
	Stream ident.Group
}

//go:generate go tool stringer -type=Lag -output=enum_string.go

// Lag is how well the client of a subscription keeps up with what it is sent.
type Lag uint8

// The lags, each worse than the one before.
const (
	KeepsUp Lag = iota
	Behind
	Slow
)

// Outgoing is a message for another server, which does not pass it on.
type Outgoing struct {
	// To is the subject routed to.
	To []byte
	// Plain says that the matching subscriptions outside of groups get it.
	Plain bool
	// Queues are the groups of which one member there gets it.
	Queues [][]byte
	// Slow says that a client there that may get it is about to be closed because it does not keep up.
	Slow bool
	// Message is the message.
	Message *Message
}

// Peer is another server that has matching subscriptions.
type Peer struct {
	// ID is the server.
	ID ident.Server
	// Plain says that subscriptions outside of groups are among them.
	Plain bool

	// queues are the groups of which a member there gets the message that is being routed; slow says that the client of one
	// may be about to be closed.
	queues [][]byte
	slow   bool
}

// remote holds the details of a subscription that represents another server's Interest.
type remote struct {
	peer ident.Server
	// queue is the group's name.
	queue []byte
	// count is how many subscriptions it stands for, never 0.
	count uint64
	// behind, slow, first and stream are those of Interest.
	behind, slow, first bool
	stream              ident.Group
}

// interestKey tells interests of one server apart.
type interestKey struct{ pattern, queue string }

// originKey further separates interest by the leaf connection that brought it.
type originKey struct {
	interestKey
	origin string
}

// peerInterest is the interest of one other server.
type peerInterest struct {
	id     ident.Server
	holder *Holder
	byKey  map[originKey]*Sub
	// subs are the same; the Slot of each is its index. Their order depends on the operations alone.
	subs []*Sub
}

// announced counts the local subscriptions of one Interest: all, those that are behind, and of these the slow ones.
type announced struct {
	originKey
	count, behind, slow uint64
	// crowded is set while its messages from other servers meet a crowded backlog.
	crowded bool
}

// shown returns the Interest that other servers see.
func (a *announced) shown() Interest {
	i := Interest{Pattern: a.pattern, Queue: a.queue, Origin: a.origin, Count: a.count, Behind: a.count > 0 && a.behind == a.count, Slow: a.slow > 0}
	if a.crowded && a.count > 0 {
		i.Behind, i.Slow = true, true
	}
	if a.queue == "" {
		i.Count = min(i.Count, 1)
	}
	return i
}

// mesh is the cluster state of a table. It is empty on a standalone server.
type mesh struct {
	Mesh
	peers []*peerInterest // in the order of their first interest
	// local are the interests of this server, at[key] the index of each.
	local []announced
	at    map[originKey]int
	// selected holds the queue interests of other servers that get the message, for all nested calls of Route.
	selected []*Sub
	outgoing Outgoing
	shown    Interest // what is being announced
}

// Join makes the table part of a cluster, before it has subscriptions.
func (t *Table) Join(m Mesh) {
	assert.True(t.subs.Len() == 0, "a table joins a cluster while it is empty", uint64(t.subs.Len()))
	t.mesh.Mesh, t.mesh.at = m, map[originKey]int{}
}

// SetInterest records another server's interest. It returns the change in that server's number of interests: 1, 0 or -1.
func (t *Table) SetInterest(peer ident.Server, i *Interest) int {
	p := t.peer(peer)
	key := originKey{interestKey{i.Pattern, i.Queue}, i.Origin}
	s := p.byKey[key]
	switch {
	case s == nil && i.Count == 0:
		return 0
	case s == nil:
		s = &Sub{Pattern: i.Pattern, Queue: i.Queue, Origin: i.Origin, Slot: len(p.subs), Holder: p.holder}
		s.remote = &remote{peer: peer, queue: []byte(i.Queue), count: i.Count, behind: i.Behind, slow: i.Slow, first: i.First, stream: i.Stream}
		p.byKey[key] = s
		p.subs = append(p.subs, s)
		t.insert(s)
		return 1
	case i.Count == 0:
		t.removeInterest(p, s)
		return -1
	default:
		before := s.weight()
		s.remote.count, s.remote.behind, s.remote.slow, s.remote.first = i.Count, i.Behind, i.Slow, i.First
		s.remote.stream = i.Stream
		if after := s.weight(); after != before {
			t.outline.change(s, after-before)
		}
		return 0
	}
}

// InterestFits reports whether another server already has the interest, or has fewer than limit.
func (t *Table) InterestFits(peer ident.Server, i *Interest, limit int) bool {
	p := t.peer(peer)
	return len(p.subs) < limit || p.byKey[originKey{interestKey{i.Pattern, i.Queue}, i.Origin}] != nil
}

// DropPeer forgets the interest of another server, and returns how many different interests it had. It reports whether Sweep has to
// remove some of them.
func (t *Table) DropPeer(peer ident.Server) (dropped int, more bool) {
	for i, p := range t.mesh.peers {
		if p.id != peer {
			continue
		}
		last := len(t.mesh.peers) - 1
		copy(t.mesh.peers[i:], t.mesh.peers[i+1:])
		t.mesh.peers[last] = nil
		t.mesh.peers = t.mesh.peers[:last]
		return len(p.subs), t.End(p.holder, p.subs)
	}
	return 0, false
}

// Announced yields the first left local interests, in a deterministic order, until yield returns false. It returns the number that remain,
// with which the caller can resume later; changes in between are announced separately.
func (t *Table) Announced(left int, yield func(*Interest) bool) int {
	left = min(left, len(t.mesh.local))
	for left > 0 {
		left-- // backwards, because a removal moves the last entry, which is already announced
		if shown := t.mesh.local[left].shown(); !yield(&shown) {
			break
		}
	}
	return left
}

// SetLag says how well the client of a subscription that is in this table keeps up with what it is sent.
func (t *Table) SetLag(s *Sub, lag Lag) {
	assert.True(s.table == t, "a subscription that falls behind is in its table")
	t.mesh.change(s, 0, lag)
}

func (t *Table) peer(id ident.Server) *peerInterest {
	for _, p := range t.mesh.peers {
		if p.id == id {
			return p
		}
	}
	p := &peerInterest{id: id, holder: &Holder{}, byKey: map[originKey]*Sub{}}
	t.mesh.peers = append(t.mesh.peers, p)
	return p
}

func (t *Table) removeInterest(p *peerInterest, s *Sub) {
	last := len(p.subs) - 1
	assert.True(s.Slot <= last && p.subs[s.Slot] == s, "an interest is in its slot", uint64(s.Slot), uint64(last))
	moved := p.subs[last]
	p.subs[s.Slot], p.subs[last] = moved, nil
	moved.Slot = s.Slot
	p.subs = p.subs[:last]
	delete(p.byKey, originKey{interestKey{s.Pattern, s.Queue}, s.Origin})
	t.remove(s)
}

// change updates the announced counts for a local subscription and its lag.
func (m *mesh) change(s *Sub, subscriptions int, lag Lag) {
	was := s.lag
	s.lag = lag
	detour := s.Upstream && s.Queue == ""
	if m.Mesh == nil || s.Home && !detour || s.remote != nil {
		return
	}
	key := originKey{interestKey{s.Pattern, s.Queue}, s.Origin}
	if detour {
		key.queue = HubGroup
	}
	at, known := m.at[key]
	if !known {
		assert.True(subscriptions > 0, "a subscription that ends was counted")
		at = len(m.local)
		m.local = append(m.local, announced{originKey: key})
		m.at[key] = at
	}
	l := &m.local[at]
	before := l.shown()
	l.count += uint64(subscriptions)
	l.behind += (one(lag >= Behind) - one(was >= Behind)) * uint64(s.weight())
	l.slow += one(lag >= Slow) - one(was >= Slow)
	assert.True(l.slow <= l.behind && l.behind <= l.count, "slow <= behind <= subscriptions", l.slow, l.behind, l.count)
	m.shown = l.shown()
	if l.count == 0 {
		m.forget(at)
	}
	if m.shown != before {
		m.Announce(&m.shown)
	}
}

// one converts a bool to 0 or 1. Negative differences wrap around and still sum correctly.
func one(so bool) uint64 {
	if so {
		return 1
	}
	return 0
}

// forget removes the local interest at the index.
func (m *mesh) forget(at int) {
	last := len(m.local) - 1
	delete(m.at, m.local[at].originKey)
	if at != last {
		m.local[at] = m.local[last]
		m.at[m.local[at].originKey] = at
	}
	m.local[last] = announced{}
	m.local = m.local[:last]
}

// forward sends the message to the servers with plain interest and to those selected from base on. It returns how many took it.
func (t *Table) forward(result *Result, base int, to []byte, m *Message) int {
	for _, chosen := range t.mesh.selected[base:] {
		p := result.peerOf(chosen.remote.peer)
		p.queues = append(p.queues, chosen.remote.queue)
		p.slow = p.slow || chosen.remote.slow
	}
	for _, s := range result.Remotes {
		if s.remote.slow {
			result.peerOf(s.remote.peer).slow = true
		}
	}
	clear(t.mesh.selected[base:])
	t.mesh.selected = t.mesh.selected[:base]
	sent := 0
	for i := range result.Peers {
		p := &result.Peers[i]
		plain := p.Plain && !m.Near
		if plain && len(m.Origin) > 0 {
			plain = slices.ContainsFunc(result.Remotes, func(s *Sub) bool { return s.remote.peer == p.ID && s.Origin != string(m.Origin) })
		}
		if !plain && len(p.queues) == 0 {
			continue
		}
		t.mesh.outgoing = Outgoing{To: to, Plain: plain, Queues: p.queues, Slow: p.slow, Message: m}
		if t.mesh.Forward(p.ID, &t.mesh.outgoing) {
			sent++
		}
		p.queues, p.slow = p.queues[:0], false
	}
	t.mesh.outgoing = Outgoing{}
	return sent
}

// choose picks a remote interest of a queue group, weighted by members. Those marked First exclude the others.
func (t *Table) choose(remotes []*Sub) *Sub {
	assert.True(len(remotes) > 0, "a member is chosen among some")
	if len(remotes) == 1 {
		return remotes[0]
	}
	total, first := uint64(0), false
	for _, s := range remotes {
		if s.remote.first && !first {
			first, total = true, 0
		}
		if s.remote.first == first {
			total += s.remote.count
		}
	}
	assert.True(total > 0, "interest stands for members")
	left := t.random.Uint64() % total
	for _, s := range remotes {
		if s.remote.first != first {
			continue
		}
		if left < s.remote.count {
			return s
		}
		left -= s.remote.count
	}
	assert.Unreachable("a number below the total is in no part", left, total)
	return nil
}

// RouteLocal hands a message that came from another server to subscriptions of this one, except those at home: to those
// outside of groups when plain is set, and to one member of each of the groups. It returns how many took it, or 0 if it has to wait.
func (t *Table) RouteLocal(in *Outgoing) int {
	if t.tooDeep() {
		return 0
	}
	before, taken := t.work, 0
	if result := t.lookupNow(in.To); result != nil {
		taken = t.handLocal(result, in)
	} else {
		t.postponeLocal(in)
	}
	t.backlog.charge(t.work - before)
	return taken
}

// handLocal is RouteLocal for the matches of the subject.
func (t *Table) handLocal(result *Result, in *Outgoing) int {
	t.depth++
	t.work += uint64(len(result.Plain) + len(in.Queues))
	in.Message.To = in.To
	outer := in.Message.deferred
	taken := 0
	detour := slices.ContainsFunc(in.Queues, func(queue []byte) bool { return string(queue) == HubGroup })
	if in.Plain || detour {
		for _, s := range result.Plain {
			if (in.Plain && !s.Home || detour && s.Upstream) && s.table != nil && in.Message.receiver(s).Deliver(s, in.Message) {
				taken++
			}
		}
	}
	for _, queue := range in.Queues {
		if g := result.groupNamed(string(queue)); g != nil && t.routeToLocalQueue(g, in.Message) {
			taken++
		}
	}
	in.Message.finish(outer)
	t.depth--
	return taken
}

// routeToLocalQueue is routeToQueue for a message from another server.
func (t *Table) routeToLocalQueue(g *Group, m *Message) bool {
	return t.routeToGroup(g.Members, m) || t.routeToLinks(g.Links, m, true)
}

// HomeGroup is the queue group in which Home subscriptions are announced to servers without JetStream, so that exactly one server gets each
// of their messages. Clients cannot use the name, because it contains a space.
const HomeGroup = " home"

// RouteHome delivers a message from another server to the Home subscriptions, as if it had been published here. It returns the number of
// receivers.
func (t *Table) RouteHome(to []byte, m *Message) int {
	if t.tooDeep() {
		return 0
	}
	result, root := t.matchInternal(to), m.root
	t.depth++
	m.To, m.root = to, nil // the message may be a copy that has outlived its routing
	taken := 0
	for _, s := range result.Plain {
		// The first server has already applied the service imports and served its hubs.
		if s.Home && !s.Upstream && s.Through == nil && s.table != nil && m.receiver(s).Deliver(s, m) {
			taken++
		}
	}
	m.root = root
	t.depth--
	return taken
}

// KeepsUp reports whether any receiver can take more: a local subscription for which here is true, or a remote one that is not behind and
// for which there is true.
func (r *Result) KeepsUp(here func(*Sub) bool, there func(ident.Server) bool) bool {
	remote := func(s *Sub) bool { return !s.remote.behind && there(s.remote.peer) }
	either := func(s *Sub) bool { return s.remote == nil && here(s) || s.remote != nil && remote(s) }
	if slices.ContainsFunc(r.Plain, here) || slices.ContainsFunc(r.Remotes, remote) {
		return true
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		if g.Name == HubGroup && r.upstream {
			continue // the detour is not taken
		}
		if slices.ContainsFunc(g.Members, here) || slices.ContainsFunc(g.Links, either) || slices.ContainsFunc(g.Remotes, remote) {
			return true
		}
	}
	return false
}

// peerOf returns the part of the result for another server, and makes it when it is missing.
func (r *Result) peerOf(id ident.Server) *Peer {
	for i := range r.Peers {
		if r.Peers[i].ID == id {
			return &r.Peers[i]
		}
	}
	at := len(r.Peers)
	if at < cap(r.Peers) {
		r.Peers = r.Peers[:at+1]
		r.Peers[at] = Peer{ID: id, queues: r.Peers[at].queues[:0]}
	} else {
		r.Peers = append(r.Peers, Peer{ID: id})
	}
	return &r.Peers[at]
}

// Remotes yields the subscriptions that stand for the interest of other servers. It walks the whole table.
func (t *Table) Remotes(yield func(ident.Server, *Sub) bool) {
	for _, s := range t.subs.All() {
		if s.remote != nil && !yield(s.remote.peer, s) {
			return
		}
	}
}
