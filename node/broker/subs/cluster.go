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
	// StreamName names the account's own stream that captures the pattern, even if importers capture it too; otherwise it is "".
	StreamName string
	// Isolated says that all the subscriptions are Sub.Isolated.
	Isolated bool
}

// Outgoing is a message for another server.
type Outgoing struct {
	// To is the subject routed to.
	To []byte
	// Plain says that the matching subscriptions outside of groups get it.
	Plain bool
	// Queues are the groups of which one member there gets it.
	Queues [][]byte
	// Slow says that a client there that may get it is about to be closed because it does not keep up.
	Slow bool
	// Hops counts the servers that have passed it on because none of their members took it. Publisher is a token of the Mesh that goes along.
	Hops, Publisher uint64
	// Message is the message.
	Message *Message
}

// ClusterInterest holds what the other servers have announced, and counts the local subscriptions in order to announce them. It is empty
// on a standalone server.
type ClusterInterest struct {
	// Self is the ID of this server. RouteKeepsUp, unless nil, reports whether the route to another has room for more messages. The owner
	// sets both after Table.Join.
	Self         ident.Server
	RouteKeepsUp func(ident.Server) bool
	// RouteSilent, unless nil, reports whether nothing has arrived from another server for an election timeout. The owner sets it too.
	RouteSilent func(ident.Server) bool

	mesh  Mesh            // nil before Table.Join
	peers []*peerInterest // in the order of their first interest
	// local are the interests of this server, at[key] the index of each.
	local []announced
	at    map[originKey]int
	shown Interest // what is being announced
	heard []*Sub   // the result of router.heardAmong
}

// interestKey tells interests of one server apart.
type interestKey struct{ pattern, queue string }

// originKey further separates interest by the leaf connection that brought it.
type originKey struct {
	interestKey
	origin string
}

func (i *Interest) key() originKey { return originKey{interestKey{i.Pattern, i.Queue}, i.Origin} }
func (s *Sub) key() originKey      { return originKey{interestKey{s.Pattern, s.Queue}, s.Origin} }

// remote holds the details of a subscription that represents another server's Interest.
type remote struct {
	peer ident.Server
	// queue is the group's name.
	queue []byte
	// count is how many subscriptions it stands for, never 0.
	count uint64
	// behind, slow, first, stream and streamName are those of Interest.
	behind, slow, first bool
	stream              ident.Group
	streamName          string
}

func (r *remote) update(i *Interest) {
	*r = remote{
		peer: r.peer, queue: r.queue, count: i.Count, behind: i.Behind, slow: i.Slow, first: i.First, stream: i.Stream, streamName: i.StreamName,
	}
}

// peerInterest is the interest of one other server.
type peerInterest struct {
	id     ident.Server
	holder *Holder
	byKey  map[originKey]*Sub
	// subs are the same; the Slot of each is its index. Their order depends on the operations alone.
	subs []*Sub
}

// add returns the subscription that stands for a new interest.
func (p *peerInterest) add(i *Interest) *Sub {
	s := &Sub{Pattern: i.Pattern, Queue: i.Queue, Origin: i.Origin, Isolated: i.Isolated, Slot: len(p.subs), Holder: p.holder}
	s.remote = &remote{peer: p.id, queue: []byte(i.Queue)}
	s.remote.update(i)
	p.byKey[i.key()] = s
	p.subs = append(p.subs, s)
	return s
}

func (p *peerInterest) remove(s *Sub) {
	last := len(p.subs) - 1
	assert.True(s.Slot <= last && p.subs[s.Slot] == s, "an interest is in its slot", uint64(s.Slot), uint64(last))
	moved := p.subs[last]
	p.subs[s.Slot], p.subs[last] = moved, nil
	moved.Slot = s.Slot
	p.subs = p.subs[:last]
	delete(p.byKey, s.key())
}

func (c *ClusterInterest) peer(id ident.Server) *peerInterest {
	for _, p := range c.peers {
		if p.id == id {
			return p
		}
	}
	p := &peerInterest{id: id, holder: &Holder{}, byKey: map[originKey]*Sub{}}
	c.peers = append(c.peers, p)
	return p
}

// keepsUp reports whether the clients behind an interest, and the route to them, have room for more messages.
func (c *ClusterInterest) keepsUp(r *remote) bool {
	return !r.behind && (c.RouteKeepsUp == nil || c.RouteKeepsUp(r.peer))
}

// onSilentServer reports whether a subscription is the interest of a server that has fallen silent.
func (c *ClusterInterest) onSilentServer(s *Sub) bool {
	return s.remote != nil && c.RouteSilent != nil && c.RouteSilent(s.remote.peer)
}

// takePeer removes and returns the interest of a server, or nil.
func (c *ClusterInterest) takePeer(id ident.Server) *peerInterest {
	at := slices.IndexFunc(c.peers, func(p *peerInterest) bool { return p.id == id })
	if at < 0 {
		return nil
	}
	p := c.peers[at]
	c.peers = slices.Delete(c.peers, at, at+1)
	return p
}

// Fits reports whether another server already has the interest, or has fewer than limit.
func (c *ClusterInterest) Fits(peer ident.Server, i *Interest, limit int) bool {
	p := c.peer(peer)
	return len(p.subs) < limit || p.byKey[i.key()] != nil
}

// announced counts the local subscriptions of one Interest: all, those that are behind, and of these the slow ones.
type announced struct {
	originKey
	count, behind, slow uint64
	// isolated counts those that are Sub.Isolated.
	isolated uint64
	// crowded is set while its messages from other servers meet a crowded backlog.
	crowded bool
}

// shown returns the Interest that other servers see.
func (a *announced) shown() Interest {
	i := Interest{Pattern: a.pattern, Queue: a.queue, Origin: a.origin, Count: a.count, Behind: a.count > 0 && a.behind == a.count, Slow: a.slow > 0}
	i.Isolated = a.count > 0 && a.isolated == a.count
	if a.crowded && a.count > 0 {
		i.Behind, i.Slow = true, true
	}
	if a.queue == "" {
		i.Count = min(i.Count, 1)
	}
	return i
}

// Announced yields the first left local interests, in a deterministic order, until yield returns false. It returns the number that remain,
// with which the caller can resume later; changes in between are announced separately.
func (c *ClusterInterest) Announced(left int, yield func(*Interest) bool) int {
	left = min(left, len(c.local))
	for left > 0 {
		left-- // backwards, because a removal moves the last entry, which is already announced
		if shown := c.local[left].shown(); !yield(&shown) {
			break
		}
	}
	return left
}

// change updates the announced counts for a local subscription and its lag.
func (c *ClusterInterest) change(s *Sub, subscriptions int, lag Lag) {
	was := s.lag
	s.lag = lag
	detour := s.Upstream && s.Queue == ""
	if c.mesh == nil || s.Home && !detour || s.remote != nil {
		return
	}
	key := s.key()
	if detour {
		key.queue = HubGroup
	}
	at, known := c.at[key]
	if !known {
		assert.True(subscriptions > 0, "a subscription that ends was counted")
		at = len(c.local)
		c.local = append(c.local, announced{originKey: key})
		c.at[key] = at
	}
	l := &c.local[at]
	before := l.shown()
	l.count += uint64(subscriptions)
	l.isolated += uint64(subscriptions) * one(s.Isolated)
	l.behind += (one(lag >= Behind) - one(was >= Behind)) * uint64(s.weight())
	l.slow += one(lag >= Slow) - one(was >= Slow)
	assert.True(l.slow <= l.behind && l.behind <= l.count, "slow <= behind <= subscriptions", l.slow, l.behind, l.count)
	c.shown = l.shown()
	if l.count == 0 {
		c.forget(at)
	}
	if c.shown != before {
		c.mesh.Announce(&c.shown)
	}
}

// setCrowded announces whether messages for a local interest meet a crowded backlog. It reports whether that is a change.
func (c *ClusterInterest) setCrowded(key originKey, crowded bool) bool {
	at, known := c.at[key]
	if !known || c.local[at].crowded == crowded {
		return false
	}
	l := &c.local[at]
	before := l.shown()
	l.crowded = crowded
	c.shown = l.shown()
	if c.shown != before {
		c.mesh.Announce(&c.shown)
	}
	return true
}

// forget removes the local interest at the index.
func (c *ClusterInterest) forget(at int) {
	last := len(c.local) - 1
	delete(c.at, c.local[at].originKey)
	if at != last {
		c.local[at] = c.local[last]
		c.at[c.local[at].originKey] = at
	}
	c.local[last] = announced{}
	c.local = c.local[:last]
}

// one converts a bool to 0 or 1. Negative differences wrap around and still sum correctly.
func one(so bool) uint64 {
	if so {
		return 1
	}
	return 0
}
