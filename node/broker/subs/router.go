package subs

import (
	"slices"

	"weir/node/internal/limits"
	"weir/spec/ident"
)

// router delivers messages to the subscriptions that the index finds, and forwards them to other servers.
type router struct {
	// Relay, which the owner may set, sends a message to the leader of a stream that other servers have announced in HomeGroup. If it
	// returns false, the message goes to one of those servers instead.
	Relay func(stream ident.Group, m *Message) bool

	index   *index
	cluster *ClusterInterest
	random  Random
	// work counts deliveries, and what they have caused in other tables.
	work uint64
	// selected holds the queue interests of other servers that get the message, for all nested calls of Route.
	selected   []*Sub
	outgoing   Outgoing
	backlog    backlog
	remainders remainderStack
}

// Work counts the subscriptions that were found for messages, beside the cache, and those to which messages were handed. It includes
// the work in other tables for messages that were published in this one.
func (r *router) Work() uint64 { return r.work + r.index.searched }

// Charge adds the work of a receiver to Work.
func (r *router) Charge(work int) { r.work += uint64(work) }

// tooDeep reports whether depthMax is reached, and so the message is dropped. Every delivery path checks it first.
func (r *router) tooDeep() bool {
	if r.index.depth < depthMax {
		return false
	}
	if r.backlog.owner != nil {
		r.backlog.owner.Reached(limits.RoutingDepth)
	}
	return true
}

// Route hands m to everything that matches the subject to, and returns how many subscriptions and other servers took it.
// Subscriptions that end on the way are left out.
func (r *router) Route(to []byte, m *Message) int {
	if r.tooDeep() {
		return 0
	}
	return r.deliver(r.index.Match(to), to, m)
}

// deliver is Route for the matches of the subject.
func (r *router) deliver(result *Result, to []byte, m *Message) int {
	if result.Empty() {
		return 0
	}
	result = result.seenBy(m)
	r.index.depth++
	r.work += uint64(len(result.Plain) + len(result.Groups) + len(result.Remotes))
	m.To = to
	outer, outerMatches := m.deferred, m.matches
	m.matches = result
	taken, base := 0, len(r.selected)
	for _, s := range result.Plain {
		if s.table != nil && !(s.Home && m.SkipHome) && m.receiver(s).Deliver(s, m) {
			taken++
		}
	}
	for i := range result.Groups {
		if r.routeToQueue(result, &result.Groups[i], m) {
			taken++
		}
	}
	if len(result.Peers) > 0 {
		taken += r.forward(result, base, to, m)
	}
	m.finish(outer)
	m.matches = outerMatches
	r.index.depth--
	return taken
}

// forward sends the message to the servers with plain interest and to those selected from base on. It returns how many took it.
func (r *router) forward(result *Result, base int, to []byte, m *Message) int {
	for _, chosen := range r.selected[base:] {
		p := result.peerOf(chosen.remote.peer)
		p.queues = append(p.queues, NameFor(m, chosen.remote.queue))
		p.slow = p.slow || chosen.remote.slow
	}
	for _, s := range result.Remotes {
		if s.remote.slow {
			result.peerOf(s.remote.peer).slow = true
		}
	}
	clear(r.selected[base:])
	r.selected = r.selected[:base]
	sent := 0
	for i := range result.Peers {
		p := &result.Peers[i]
		plain := p.Plain && !m.Near
		if plain && len(m.Origin) > 0 {
			plain = slices.ContainsFunc(result.Remotes, func(s *Sub) bool { return s.remote.peer == p.ID && !m.barredFrom(s) })
		}
		if !plain && len(p.queues) == 0 {
			continue
		}
		r.outgoing = Outgoing{To: to, Plain: plain, Queues: p.queues, Slow: p.slow, Message: m}
		if r.cluster.mesh.Forward(p.ID, &r.outgoing) {
			sent++
		}
		p.queues = p.queues[:0]
		p.slow = false
	}
	r.outgoing = Outgoing{}
	return sent
}

// RouteLocal hands a message that came from another server to subscriptions of this one, except those at home: to those
// outside of groups when plain is set, and to one member of each of the groups. It returns how many took it, or 0 if it has to wait.
func (r *router) RouteLocal(in *Outgoing) int {
	if r.tooDeep() {
		return 0
	}
	before, taken := r.Work(), 0
	if result := r.lookupNow(in.To); result != nil {
		taken = r.deliverLocal(result, in)
	} else {
		r.postponeLocal(in)
	}
	r.backlog.charge(r.Work() - before)
	return taken
}

// deliverLocal is RouteLocal for the matches of the subject.
func (r *router) deliverLocal(result *Result, in *Outgoing) int {
	result = result.seenBy(in.Message)
	r.index.depth++
	r.work += uint64(len(result.Plain) + len(in.Queues))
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
		if g := result.groupNamed(string(queue)); g != nil && r.routeToLocalQueue(result, g, in) {
			taken++
		}
	}
	in.Message.finish(outer)
	r.index.depth--
	return taken
}

// RouteHome delivers a message from another server to the Home subscriptions, as if it had been published here. It returns the number of
// receivers.
func (r *router) RouteHome(to []byte, m *Message) int {
	if r.tooDeep() {
		return 0
	}
	result, root := r.index.matchInternal(to), m.root
	r.index.depth++
	m.To, m.root = to, nil // the message may be a copy that has outlived its routing
	taken := 0
	for _, s := range result.Plain {
		// The first server has already applied the service imports and served its hubs.
		if s.Home && !s.Upstream && s.Through == nil && s.table != nil && m.receiver(s).Deliver(s, m) {
			taken++
		}
	}
	m.root = root
	r.index.depth--
	return taken
}
