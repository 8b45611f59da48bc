package multiraft

import (
	"fmt"
	"slices"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/spec/ident"
)

// deferenceElections is for how many election timeouts a majority waits for a voter with a newer history to win. If that one cannot, they
// go on without it, and it sets its data aside.
const deferenceElections = 30

// historyState is what is known of a group's history beyond its log.
type historyState struct {
	advanced  bool // in positions.advanced
	hadLeader bool // since the start of the process
	wentBack  bool // the only replica has lost entries, and has not been served since
	shrinking bool // see continueAlone
}

// WentBack reports whether a stream that is about to be served has lost acknowledged entries, and may use their sequences again.
func (g *Group) WentBack() bool { return g.history.wentBack }

// groupHistory implements replica.History by the positions that other servers have reported.
type groupHistory struct {
	*Groups
	g *Group
}

func (h groupHistory) Electable(last replica.Position) bool {
	g, sole := h.g, h.g.Replica.SoleVoter()
	if h.positions.surveying || h.suspended(g) || sole && g.Entry != nil && !h.knowsHolders(g) {
		return false
	}

	for server, r := range h.positions.reports { // order-free: any one objects
		recent := h.ticker.ticks-r.tick < uint64(deferenceElections*h.config.ElectionTicks)
		// A former holder sets its newer log aside instead of leading, and its report lasts as long as its session.
		awaited := recent || sole && !g.hasLeft(server)
		if awaited && last.Before(g.positionIn(r.committed)) {
			return false
		}
	}
	return true
}

// hasLeft reports whether the catalog has settled a stream without a replica on a server.
func (g *Group) hasLeft(server ident.Server) bool {
	if g.Entry == nil || !g.Entry.IsConverged() {
		return false
	}
	_, holds := g.Entry.On(server)
	return !holds
}

// knowsHolders reports whether all servers that have become voters of a stream, by a current catalog, have reported.
func (gs *Groups) knowsHolders(g *Group) bool {
	unheard := func(r meta.Replica) bool { return !gs.heardFrom(r.Server) }
	return gs.status.catalogCurrent && !(g.Entry.IsConverged() && slices.ContainsFunc(g.Entry.Replicas, unheard))
}

// FirstTerm keeps a history that continues from old volumes apart from the one that they have forgotten: with the same terms, Raft would
// take different entries for equal.
func (h groupHistory) FirstTerm() uint64 {
	g, r := h.g, h.g.Replica
	if g.history.hadLeader {
		return 0
	}

	witnessed := g.positionIn(h.positions.witnessed)
	for _, other := range h.positions.reports { // order-free: a maximum
		if at := g.positionIn(other.committed); g.Entry != nil && witnessed.Before(at) && h.Electable(r.Last()) {
			witnessed = at
		}
	}

	if g.history.shrinking {
		return max(witnessed.Term+1, h.positions.firstTerm)
	}
	if r.SoleVoter() {
		if !r.Last().Before(witnessed) {
			return 0
		}
		h.noteWentBack(g)
		return witnessed.Term + 1
	}

	unheard := func(m replica.Member) bool { return !m.Learner && !h.heardFrom(m.Server) }
	if h.positions.blind && slices.ContainsFunc(r.Members(), unheard) {
		return h.positions.firstTerm
	}
	return 0
}

func (h groupHistory) Dispensable() bool {
	// The members in an old log may be fewer than there are.
	voters := map[ident.Server]bool{h.config.Server: true}
	for _, m := range h.g.Replica.Members() {
		if !m.Learner {
			voters[m.Server] = true
		}
	}
	for server, r := range h.positions.reports { // order-free: fills a map
		if h.g.positionIn(r.committed).Index > 0 {
			voters[server] = true
		}
	}

	dependable := 0
	for server := range voters { // order-free: a sum
		if h.Dependable(server, h.g.ID) {
			dependable++
		}
	}
	return dependable > len(voters)/2
}

// electSoleVoters starts the elections that have waited for the reports or for the catalog.
func (gs *Groups) electSoleVoters() {
	for _, g := range slices.Clone(gs.running) {
		if g.Replica != nil && g.Replica.SoleVoter() {
			g.Replica.Campaign(gs)
		}
	}
}

// compareWith acts on the report of a server.
func (gs *Groups) compareWith(p *peers.Peer, r *report) {
	isPeer := func(m replica.Member) bool { return m.Server == p.ID }
	for _, g := range gs.running {
		// A replica that has forgotten the other members would not ask them for a heartbeat.
		behind := g.positionIn(r.committed).Before(g.Replica.Committed())
		if behind && g.Replica.IsLeader() && slices.ContainsFunc(g.Replica.Members(), isPeer) {
			gs.ticker.wake(g, gs)
		}
	}

	if !gs.hasCatalog() || p.Hello.Catalog != gs.placement.Founder() || gs.catalog.Server(p.ID) != nil {
		return
	}
	own, theirs := gs.catalogGroup.Replica, gs.catalogGroup.positionIn(r.committed)
	if own.SoleVoter() && own.IsLeader() && theirs.Index > 0 {
		own.Fail(fmt.Errorf("%w: this server has gone on alone from a time before %q joined", replica.ErrLogDiverged, p.Hello.Name))
	}
}

func (gs *Groups) noteWentBack(g *Group) {
	if g.history.wentBack {
		return
	}
	g.history.wentBack = true
	gs.step.Log(event.Error, fmt.Sprintf("JetStream %s has gone back in time with this server's data directory, and has no other replica: "+
		"what it acknowledged since is lost, and it continues as a new incarnation that may use sequences again", g.describe()))
}

// predatesPlacement reports whether the local replica is the only one of a stream, but its log is from a time when it was not.
func (gs *Groups) predatesPlacement(g *Group) bool {
	if g.Entry == nil || !gs.status.catalogCurrent || !g.Entry.IsConverged() || len(g.Entry.Replicas) != 1 {
		return false
	}
	r := g.Replica
	return r != nil && r.Broken() == nil && r.Leader() == 0 && r.Lag() == 0 && !r.SoleVoter()
}

// continueAlone lets a voter that predates its placement remove the other members, whose replicas have long been deleted. It is called for
// each group that a tick has visited.
func (gs *Groups) continueAlone(g *Group) {
	switch r := g.Replica; {
	case g.history.shrinking && r.SoleVoter():
		g.history.shrinking = false
		r.Rescue.End()
	case gs.predatesPlacement(g) && r.Votes() && !r.Rescue.Active() && !gs.positions.surveying:
		g.history.shrinking = true
		gs.noteWentBack(g)
		r.Rescue.Begin([]ident.Server{gs.config.Server})
		r.Campaign(gs)
	}
}

// MetTwin handles another running server that has this one's identity. The one that runs on the other's data under a new name gives way.
func (gs *Groups) MetTwin(name string) {
	if gs.status.clone || name != gs.recovery.name || name == gs.config.Name {
		return
	}
	gs.status.clone = true
	gs.step.Log(event.Error, fmt.Sprintf("The data directory is a copy of that of the running server %q; setting it aside to join as a new server", name))
}
