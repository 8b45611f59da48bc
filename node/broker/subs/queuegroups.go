package subs

import (
	"cmp"
	"slices"
	"strings"

	"weir/node/broker/msgtrace"
	"weir/spec/assert"
	"weir/spec/ident"
)

// HomeGroup is the queue group in which Home subscriptions are announced to servers without JetStream, so that exactly one server gets each
// of their messages. Clients cannot use the name, because it contains a space.
const HomeGroup = " home"

// HomeTraceGroup takes the place of HomeGroup in a traced message that has been relayed to its stream. The receiver only adds the stream to
// the trace. Nobody announces the group, so a server that does not know the name ignores it.
const HomeTraceGroup = " home trace"

// HubGroup is the queue group in which a spoke server announces the plain interest of its hubs to its cluster. A server uses it as a
// detour for its own messages, such as JetStream responses, while its own link is down or has not brought that interest yet. No client
// can name the group.
const HubGroup = " hub"

// routeToQueue delivers m to one member of a group and reports whether that was done here. Otherwise it may select another server,
// which forward then sends to. All clients of the cluster are equally likely; members behind links come after them.
// Members on a silent server come last, because that server has probably failed, and its route closes only after some seconds.
func (r *router) routeToQueue(result *Result, g *Group, m *Message) bool {
	switch {
	case g.Name == HubGroup:
		if m.From == 0 && !m.Routed && !m.Own && !result.upstream {
			// Always the same server, so that the messages stay in order.
			r.selected = append(r.selected, slices.MinFunc(g.Remotes, func(a, b *Sub) int { return cmp.Compare(a.remote.peer, b.remote.peer) }))
		}
	case g.Name == HomeGroup:
		return !m.SkipHome && r.routeToHome(g.Remotes, m)
	case m.Names(g.Name):
		return r.routeToMember(g, m)
	}
	return false
}

// Detour sends a message to the hub with an origin through the spoke's primary, and reports false if it has to take this server's own link.
// That is so if this server is the primary, if the primary is silent or lacks the interest, and if there are several hubs, because a detour
// leads to all of them.
func (t *Table) Detour(to []byte, m *Message, hub string) bool {
	groups := t.index.Match(to).Groups
	at := slices.IndexFunc(groups, func(g Group) bool { return g.Name == HubGroup })
	if at < 0 || m.Routed || slices.ContainsFunc(groups[at].Remotes, func(s *Sub) bool { return s.Origin != hub }) {
		return false
	}

	primary := slices.MinFunc(groups[at].Remotes, func(a, b *Sub) int { return cmp.Compare(a.remote.peer, b.remote.peer) })
	if primary.remote.peer > t.Cluster.Self || t.Cluster.onSilentServer(primary) {
		return false
	}
	t.outgoing = Outgoing{To: to, Queues: detourQueues, Slow: primary.remote.slow, Message: m}
	sent := t.Cluster.mesh.Forward(primary.remote.peer, &t.outgoing)
	t.outgoing = Outgoing{}
	return sent
}

var detourQueues = [][]byte{[]byte(HubGroup)}

// routeToMember is routeToQueue for a group that clients or links have joined.
func (r *router) routeToMember(g *Group, m *Message) bool {
	switch remote := r.drawRemote(g, m); {
	case remote != nil:
		r.selected = append(r.selected, remote)
	case r.routeToGroup(g.Members, m):
		return true
	case len(g.Remotes) > 0 && !m.Near:
		return r.routeElsewhere(g, m)
	case r.routeToLinks(g, m, false):
		return true
	case m.Near && m.Chosen:
		// The hub has named the group to this server alone, whose members have left meanwhile or may not have the message.
		return r.passOn(g, &Outgoing{To: m.To, Message: m})
	}
	return false
}

// routeElsewhere is routeToMember for a message that no client of this server has taken, while other servers have members.
func (r *router) routeElsewhere(g *Group, m *Message) bool {
	if heard := r.heardAmong(g.Remotes); len(heard) > 0 {
		r.selected = append(r.selected, r.choose(heard))
		return false
	}

	before := len(r.selected)
	if r.hasHeardLink(g, m, false) && r.routeToLinks(g, m, false) {
		return true
	}
	if len(r.selected) == before {
		// A silent server may only be slow, and then its members get the message after all.
		r.selected = append(r.selected, r.choose(g.Remotes))
	}
	return false
}

// heardAmong returns the interests of the servers that are not silent. The result is valid until the next call.
func (r *router) heardAmong(remotes []*Sub) []*Sub {
	c := r.cluster
	clear(c.heard)
	c.heard = c.heard[:0]
	for _, s := range remotes {
		if !c.onSilentServer(s) {
			c.heard = append(c.heard, s)
		}
	}
	return c.heard
}

// drawRemote draws one of the group's clients in the cluster. It returns the interest of its server, or nil for this one.
func (r *router) drawRemote(g *Group, m *Message) *Sub {
	if len(g.Remotes) == 0 || m.Near {
		return nil
	}

	weight := func(s *Sub) uint64 {
		// A client is slowed down for the member that it sends to. A consumer goes on while any member keeps up, and would flood the others.
		if m.From == 0 && !r.cluster.keepsUp(s.remote) {
			return 0
		}
		return uint64(s.weight())
	}
	r.work += uint64(len(g.Remotes))
	heard := r.heardAmong(g.Remotes)
	total := uint64(len(g.Members))
	for _, s := range heard {
		total += weight(s)
	}

	drawn := r.random.Uint64() % max(total, 1)
	for _, s := range heard {
		members := weight(s)
		if drawn < members {
			return s
		}
		drawn -= members
	}
	return nil
}

// routeToLocalQueue is routeToQueue for a message from another server. result has all its matches, or is nil if they are too many.
func (r *router) routeToLocalQueue(result *Result, g *Group, in *Outgoing) bool {
	if r.routeToGroup(g.Members, in.Message) {
		return true
	}
	linked := g
	if in.Hops > 0 {
		linked = &Group{Name: g.Name, Links: r.linksForGroupsOnly(result, g)}
	}
	return r.routeToLinks(linked, in.Message, true) || r.passOn(g, in)
}

// linksForGroupsOnly returns the members behind those links of this server that no plain subscription takes the message across. A message
// that was passed on has crossed the others already, and the plain subscriptions behind them would get it twice.
func (r *router) linksForGroupsOnly(result *Result, g *Group) (links []*Sub) {
	if result == nil {
		return nil
	}
	for _, link := range g.Links {
		if link.remote != nil {
			continue
		}
		r.work += uint64(len(result.Plain))
		if !slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.Conn == link.Conn }) {
			links = append(links, link)
		}
	}
	return links
}

// passOn sends a message that no member here has taken to another server with members, which may be behind its links. So a worker that
// leaves, or a link that is denied the subject, does not take with it what was on its way. The message goes round the servers in the order
// of their IDs, so that each gets its turn before it is dropped.
func (r *router) passOn(g *Group, in *Outgoing) bool {
	c := r.cluster
	if !ofClients(g.Name) || in.Hops >= uint64(len(c.peers)) {
		return false
	}

	var next *Sub
	for _, members := range [...][]*Sub{g.Remotes, g.Links} {
		r.work += uint64(len(members))
		for _, s := range members {
			reachable := s.remote != nil && (s.Origin == "" || !in.Message.barredFrom(s))
			if reachable && (next == nil || c.comesBefore(s, next)) {
				next = s
			}
		}
	}
	if next == nil {
		return false
	}
	queues := [][]byte{NameFor(in.Message, next.remote.queue)}
	return c.mesh.Forward(next.remote.peer, &Outgoing{To: in.To, Queues: queues, Hops: in.Hops + 1, Publisher: in.Publisher, Message: in.Message})
}

// comesBefore orders the interests of other servers for passOn. Those of silent servers come last.
func (c *ClusterInterest) comesBefore(a, b *Sub) bool {
	if silent := c.onSilentServer(a); silent != c.onSilentServer(b) {
		return !silent
	}
	return a.remote.peer-c.Self < b.remote.peer-c.Self // the differences wrap around
}

// routeToGroup hands m to one member: the first that takes it, from a random one on.
func (r *router) routeToGroup(members []*Sub, m *Message) bool {
	start := 0
	if len(members) > 1 {
		start = int(r.random.Uint64() % uint64(len(members)))
	}
	for i := range members {
		at := start + i
		if at >= len(members) {
			at -= len(members)
		}
		if s := members[at]; !s.gone() && m.receiver(s).Deliver(s, m) {
			r.work += uint64(i)
			return true
		}
	}
	r.work += uint64(len(members))
	return false
}

// routeToHome is routeToQueue for HomeGroup.
func (r *router) routeToHome(remotes []*Sub, m *Message) (relayed bool) {
	if !r.relayHome(remotes, m) {
		r.selected = append(r.selected, r.choose(remotes))
		return false
	}

	if m.Trace != nil {
		// The trace reports on the stream's configuration, which only the servers with JetStream have.
		reporter := &remote{peer: r.choose(remotes).remote.peer, queue: []byte(HomeTraceGroup)}
		r.selected = append(r.selected, &Sub{remote: reporter})
	}
	return true
}

// relayHome passes m to Relay if all servers agree that one stream is its only Home receiver. Choosing a server for each message would let
// messages overtake each other when the leader changes.
func (r *router) relayHome(remotes []*Sub, m *Message) bool {
	if m.ShowsLogin() {
		return false // the leader would store a relayed message without looking at it
	}
	stream := remotes[0].remote.stream
	differs := func(s *Sub) bool { return s.remote.stream != stream }
	if stream == 0 || r.Relay == nil || slices.ContainsFunc(remotes, differs) {
		return false
	}
	if m.Trace == nil {
		return r.Relay(stream, m)
	}

	// Deliveries of the stored message must not start the trace again.
	stored := *m
	stored.Trace, stored.Header = nil, msgtrace.Disable(m.Header)
	return !m.Trace.Only && r.Relay(stream, &stored)
}

// routeToLinks is routeToQueue for the members behind links, each of which is equally likely. forwarded is set for a message from
// another server, which has chosen a spoke of this one.
func (r *router) routeToLinks(g *Group, m *Message, forwarded bool) bool {
	links := g.Links
	avoidsSilent := ofClients(g.Name) && r.hasHeardLink(g, m, forwarded)
	weight := func(s *Sub) uint64 {
		if !mayCross(s, m, forwarded) || avoidsSilent && r.cluster.onSilentServer(s) {
			return 0
		}
		return uint64(s.weight())
	}
	r.work += uint64(len(links))
	total, start := uint64(0), 0
	for _, s := range links {
		total += weight(s)
	}
	if total == 0 {
		return false
	}

	if strings.HasPrefix(g.Name, SpokeGroupPrefix) {
		// The weights rank the servers of a spoke cluster; see primaryWeight.
		start = slices.Index(links, slices.MaxFunc(links, func(a, b *Sub) int { return cmp.Compare(weight(a), weight(b)) }))
	} else {
		for left := r.random.Uint64() % total; left >= weight(links[start]); start++ {
			left -= weight(links[start])
		}
	}

	for i := range links { // a link may refuse the subject
		switch s := links[(start+i)%len(links)]; {
		case weight(s) == 0:
		case s.remote != nil:
			r.selected = append(r.selected, s)
			return false
		case m.receiver(s).Deliver(s, m):
			return true
		}
	}
	return false
}

// mayCross reports whether a message may go to the members behind a link. forwarded is as in routeToLinks.
func mayCross(link *Sub, m *Message, forwarded bool) bool {
	staysHere := forwarded || m.Near
	barred := link.remote != nil && staysHere || link.Upstream && forwarded
	return !link.gone() && !m.barredFrom(link) && !barred
}

// hasHeardLink reports whether a message can reach members behind a link without passing a silent server.
func (r *router) hasHeardLink(g *Group, m *Message, forwarded bool) bool {
	return slices.ContainsFunc(g.Links, func(s *Sub) bool { return mayCross(s, m, forwarded) && !r.cluster.onSilentServer(s) })
}

// ofClients reports whether a queue group is one of applications. The groups of servers carry messages whose order matters, so they do not
// go round a silent server.
func ofClients(queue string) bool {
	return queue != HomeGroup && queue != HubGroup && !strings.HasPrefix(queue, SpokeGroupPrefix)
}

// avoidsSilent reports whether the group has members that get the share of those on silent servers.
func (g *Group) avoidsSilent(silent func(ident.Server) bool) bool {
	heard := func(s *Sub) bool { return s.remote == nil || !silent(s.remote.peer) }
	return ofClients(g.Name) && (len(g.Members) > 0 || slices.ContainsFunc(g.Remotes, heard) || slices.ContainsFunc(g.Links, heard))
}

// choose picks a remote interest of a queue group, weighted by members. Those marked First exclude the others.
func (r *router) choose(remotes []*Sub) *Sub {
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
	left := r.random.Uint64() % total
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
