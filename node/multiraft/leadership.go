package multiraft

import (
	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Leader returns the server that leads a group, or 0 if no reachable leader is known. It returns this server only while it serves the
// group.
func (gs *Groups) Leader(id ident.Group) ident.Server {
	g := gs.byID[id]
	if g == nil {
		return 0
	}
	return gs.leaders.leader(id, roleIn(g))
}

// AnnouncedLeader is Leader for a server without a catalog. tracked reports whether announcements for the group are recorded.
func (gs *Groups) AnnouncedLeader(id ident.Group) (leader ident.Server, tracked bool) {
	return gs.leaders.leader(id, roleIn(gs.byID[id])), gs.leaders.knows(id) || len(gs.leaders.known) < leadersMax
}

// HasResigned reports whether a server was the latest known leader of a group, and has taken that back.
func (gs *Groups) HasResigned(id ident.Group, server ident.Server) bool {
	l := gs.leaders.known[id]
	return l != nil && l.server == server && l.withdrawn
}

// NewestTerm returns the term of a group's latest known leader, or that of the local replica if it is higher, or 0.
func (gs *Groups) NewestTerm(id ident.Group) uint64 {
	term := gs.leaders.term(id)
	if g := gs.byID[id]; g != nil && g.Replica != nil {
		term = max(term, g.Replica.Term())
	}
	return term
}

// LeaderTerm returns the term of a group's latest known leader, or 0.
func (gs *Groups) LeaderTerm(id ident.Group) uint64 { return gs.leaders.term(id) }

// LeaderSince returns the wall-clock time at which the group's leader was elected, or 0 if unknown.
func (gs *Groups) LeaderSince(id ident.Group) int64 { return gs.leaders.since(id, roleIn(gs.byID[id])) }

// roleIn returns the role of this server in a group, which may be nil.
func roleIn(g *Group) localRole {
	if g == nil || g.Replica == nil {
		return localRole{}
	}
	if g.Leads() {
		return localRole{serves: true}
	}
	leader, _ := g.Replica.Member(g.Replica.Leader())
	return localRole{follows: leader.Server}
}

// EachNewLeader calls do for each group whose leader has become known since the last call. A local replica that has not heard from
// that leader contacts it.
func (gs *Groups) EachNewLeader(do func(group ident.Group)) {
	gs.leaders.eachChanged(func(id ident.Group) {
		gs.ticker.contactLeader(gs.byID[id], gs)
		do(id)
	})
}

// CanPropose reports whether this server leads the group and currently accepts commands for it.
func (gs *Groups) CanPropose(g *Group) bool {
	return g.Leads() && !g.Replica.Transferring() && gs.Bootstrapped(g)
}

// LeasesEnd returns the monotonic time by which all current read leases will have expired, or 0 if leases are off. A lease is shorter than
// an election timeout by more than the tolerated clock drift.
func (gs *Groups) LeasesEnd() int64 {
	if gs.config.leaseNanos() == 0 {
		return 0
	}
	return gs.step.Mono + gs.config.electionNanos()
}

// serve starts serving a group that this server leads. It is idempotent.
func (gs *Groups) serve(g *Group) {
	if g.serving {
		return
	}
	g.serving = true
	gs.raiseStream(g) // ahead of all other commands
	gs.setBackIfAhead(g)
	if g.Account != nil && g.Entry != nil {
		g.Account.Lead(g.ID, g.Entry.Name)
	}
	gs.leaders.note(g.ID, gs.config.Server, g.Replica.Term(), gs.step.Wall)
	gs.announce(g)
	gs.observer.Elected(g)
	g.history.Served()
	if g.ID == CatalogID {
		return
	}
	gs.proposeConfig(g)
	gs.proposer.expireOverdue(g)
	gs.usage.queueReport(g)
	if !gs.config.clustered() && !g.servedBefore {
		gs.forgetMemoryConsumers(g)
	}
	g.servedBefore = true
	gs.observer.StreamServed(g)
}

// forgetMemoryConsumers deletes consumers with memory storage after a standalone server restarts. Clients expect that and recreate them.
// On a stream with interest retention that would remove the messages that they are owed, which nobody has asked for. There they stay, and
// only forget which messages they have delivered, like a consumer that is created again.
func (gs *Groups) forgetMemoryConsumers(g *Group) {
	interest := g.Stream.Config().Retention == jsapi.InterestRetention || g.Entry.Config.Retention == jsapi.InterestRetention
	for _, c := range g.Stream.Consumers() {
		switch {
		case !c.Config().MemoryStorage:
		case !interest:
			gs.Propose(g, new(command.DeleteConsumerArgs{Name: c.Name(), ID: c.ID()}.Command()), nil)
		case c.NumAckPending() > 0 || c.Credit() > 0:
			gs.Propose(g, &command.Command{Kind: command.Reset, Consumer: c.ID()}, nil)
		}
	}
}

// resign stops serving a group after this server has lost its leadership.
func (gs *Groups) resign(g *Group) {
	if !g.serving {
		return
	}
	stalled := g.Replica != nil && g.Replica.Leader() == 0 && !gs.ticker.hasQuorum(g)
	g.serving = false
	g.proposedVersion = 0
	g.raising = 0
	gs.proposer.noteResigned(g)
	gs.leaders.resigned(g.ID)
	gs.announceResignation(g)
	if g.ID != CatalogID {
		gs.usage.update(g)
	}
	gs.observer.LeadershipLost(g, stalled)
}

// announce tells all servers that this one begins to lead a group.
func (gs *Groups) announce(g *Group) {
	payload := appendAnnouncement(nil, g.ID, g.Replica.Term())
	for _, p := range gs.peers.All() {
		gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Lead, Payload: payload})
	}
}

// announceResignation tells all servers that this one leads a group no more, so that they believe a successor with a lower term.
func (gs *Groups) announceResignation(g *Group) {
	payload := appendAnnouncement(nil, g.ID, resignedTerm)
	for _, p := range gs.peers.All() {
		if p.Version().Has(rules.LeadersResign) {
			gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Lead, Payload: payload})
		}
	}
}

// announceAll tells a server which groups this one leads.
func (gs *Groups) announceAll(to ident.Server) {
	var payload []byte
	for _, g := range gs.running {
		if g.Leads() {
			payload = appendAnnouncement(payload, g.ID, g.Replica.Term())
		}
	}
	if len(payload) > 0 {
		gs.peers.Send(to, &peerwire.Frame{Kind: peerwire.Lead, Payload: payload})
	}
}

// StepDown transfers the leadership of a group, to the preferred server if possible (0: any). The first result reports whether there is a
// successor, the second whether the transfer has started.
func (gs *Groups) StepDown(g *Group, preferred ident.Server) (someone, begun bool) {
	successor := gs.handovers.successor(g, preferred)
	if successor == 0 {
		return false, false
	}
	assert.True(successor != g.Replica.ID(), "a leader steps down for another", uint64(g.ID))
	return true, gs.transferLeadership(g, successor)
}

// PinLeader asks the catalog to pin the leadership of a stream to a server, or to remove the pin if the server is 0. The request may be
// lost. It needs rules.PinnedLeaders.
func (gs *Groups) PinLeader(group ident.Group, server ident.Server) {
	gs.proposeToCatalog(new(meta.PinLeader(group, server)))
}

// transferLeadership starts a leadership transfer and reports whether it could.
func (gs *Groups) transferLeadership(g *Group, to uint64) bool {
	if gs.CanPropose(g) {
		gs.observer.Transferring(g)
	}
	if !g.Replica.Transfer(to, gs) {
		return false
	}
	gs.proposer.markDirty(g) // the transfer waits for the open batch
	return true
}

// Leave starts transferring all leaderships to other servers.
func (gs *Groups) Leave() {
	gs.status.leaving = true
	gs.volumes.InformWitnesses()
	gs.placement.Introduce()
	gs.handovers.sweep()
}

// LeadershipsTransferred reports whether this server leads no group that another one could lead.
func (gs *Groups) LeadershipsTransferred() bool {
	for _, g := range gs.running {
		if g.canHandOver() && gs.handovers.successor(g, 0) != 0 {
			return false
		}
	}
	return true
}
