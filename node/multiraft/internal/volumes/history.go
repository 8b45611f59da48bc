package volumes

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

// State is what is known of a group's history beyond its log.
type State struct {
	advanced  bool // in Keeper.advanced
	hadLeader bool // since the start of the process
	followed  bool // one of those leaders was another replica
	wentBack  bool // the only replica has lost entries, and has not been served since
	shrinking bool // see ContinueAlone
}

// WentBack reports whether a stream that is about to be served has lost acknowledged entries, and may use their sequences again.
func (s *State) WentBack() bool { return s.wentBack }

// Served records that the stream has been served since.
func (s *State) Served() { s.wentBack = false }

// History returns the replica.History of a group. group returns it as it is at the time of the call.
func (k *Keeper) History(group func() Group) replica.History { return groupHistory{k, group} }

// groupHistory implements replica.History by the positions that other servers have reported.
type groupHistory struct {
	*Keeper
	group func() Group
}

func (h groupHistory) Electable(last replica.Position) bool {
	g := h.group()
	sole := g.Replica.SoleVoter()
	if h.surveying || h.Suspended(g.ID) || sole && g.Entry != nil && !h.knowsHolders(g) {
		return false
	}

	for server, r := range h.reports { // order-free: any one objects
		recent := h.ticks-r.tick < uint64(deferenceElections*h.config.ElectionTicks)
		// A former holder sets its newer log aside instead of leading, and its report lasts as long as its session.
		awaited := recent || sole && !g.hasLeft(server)
		if awaited && last.Before(g.positionIn(r.committed)) {
			return false
		}
	}
	return true
}

// hasLeft reports whether the catalog has settled a stream without a replica on a server.
func (g Group) hasLeft(server ident.Server) bool {
	if g.Entry == nil || !g.Entry.IsConverged() {
		return false
	}
	_, holds := g.Entry.On(server)
	return !holds
}

// knowsHolders reports whether all servers that have become voters of a stream, by a current catalog, have reported.
func (k *Keeper) knowsHolders(g Group) bool {
	unheard := func(r meta.Replica) bool { return !k.heardFrom(r.Server) }
	return k.env.CatalogCurrent() && !(g.Entry.IsConverged() && slices.ContainsFunc(g.Entry.Replicas, unheard))
}

// FirstTerm keeps a history that continues from old volumes apart from the one that they have forgotten: with the same terms, Raft would
// take different entries for equal.
func (h groupHistory) FirstTerm() uint64 {
	g := h.group()
	r := g.Replica
	if g.hadLeader {
		return 0
	}

	witnessed := g.positionIn(h.witnessed)
	for _, other := range h.reports { // order-free: a maximum
		if at := g.positionIn(other.committed); g.Entry != nil && witnessed.Before(at) && h.Electable(r.Last()) {
			witnessed = at
		}
	}

	if g.shrinking {
		return max(witnessed.Term+1, h.firstTerm)
	}
	if r.SoleVoter() {
		if !r.Last().Before(witnessed) {
			return h.resumed(g).Term // the newest volume is back, and its next entry ends what NoteLost has said
		}
		h.noteWentBack(g)
		return max(witnessed.Term+1, h.resumed(g).Term)
	}

	unheard := func(m replica.Member) bool { return !m.Learner && !h.heardFrom(m.Server) }
	if h.blind && slices.ContainsFunc(r.Members(), unheard) {
		return h.firstTerm
	}
	return 0
}

func (h groupHistory) Dispensable() bool {
	// The members in an old log may be fewer than there are.
	voters := map[ident.Server]bool{h.config.Server: true}
	for _, m := range h.group().Replica.Members() {
		if !m.Learner {
			voters[m.Server] = true
		}
	}
	for server, r := range h.reports { // order-free: fills a map
		standsBy := func(m replica.Member) bool { return m.Server == server && m.Learner && !m.Joining() }
		if h.group().positionIn(r.committed).Index > 0 && !slices.ContainsFunc(h.group().Replica.Members(), standsBy) {
			voters[server] = true
		}
	}

	dependable := 0
	for server := range voters { // order-free: a sum
		if h.env.Dependable(server, h.group().ID) {
			dependable++
		}
	}
	return dependable > len(voters)/2
}

// ElectSoleVoters starts the elections that have waited for the reports or for the catalog.
func (k *Keeper) ElectSoleVoters() {
	for _, g := range k.env.Running() {
		if g.Replica.SoleVoter() {
			k.env.Campaign(g.ID)
		}
	}
}

// compareWith acts on the report of a server.
func (k *Keeper) compareWith(p *peers.Peer, r *report) {
	isPeer := func(m replica.Member) bool { return m.Server == p.ID }
	for _, g := range k.env.Running() {
		// A replica that has forgotten the other members would not ask them for a heartbeat.
		behind := g.positionIn(r.committed).Before(g.Replica.Committed())
		if behind && g.Replica.IsLeader() && slices.ContainsFunc(g.Replica.Members(), isPeer) {
			k.env.Wake(g.ID)
		}
	}

	catalog, _ := k.env.Group(meta.Group)
	if catalog.Replica == nil || p.Hello.Catalog != k.env.CatalogID() || k.env.Catalog().Server(p.ID) != nil {
		return
	}
	own, theirs := catalog.Replica, catalog.positionIn(r.committed)
	if own.SoleVoter() && own.IsLeader() && theirs.Index > 0 {
		own.Fail(fmt.Errorf("%w: this server has gone on alone from a time before %q joined", replica.ErrLogDiverged, p.Hello.Name))
	}
}

func (k *Keeper) noteWentBack(g Group) {
	if g.wentBack {
		return
	}
	g.wentBack = true
	k.step.Log(event.Error, fmt.Sprintf("JetStream %s has gone back in time with this server's data directory, and has no other replica: "+
		"what it acknowledged since is lost, and it continues as a new incarnation that may use sequences again", k.env.Name(g.ID)))
}

// PredatesPlacement reports whether the local replica is the only one of a stream, but its log is from a time when it was not.
func (k *Keeper) PredatesPlacement(g Group) bool {
	if g.Entry == nil || !k.env.CatalogCurrent() || !g.Entry.IsConverged() || len(g.Entry.Replicas) != 1 {
		return false
	}
	r := g.Replica
	// Not Lag: a former holder may have led for a moment, and told of entries that it has then quarantined instead of sending them.
	return r != nil && r.Broken() == nil && r.Leader() == 0 && r.Applied().Index >= r.Commit() && !r.SoleVoter()
}

// ContinueAlone lets a voter that predates its placement remove the other members, whose replicas have long been deleted. It is called for
// each group that a tick has visited.
func (k *Keeper) ContinueAlone(g Group) {
	switch r := g.Replica; {
	case g.shrinking && r.SoleVoter():
		g.shrinking = false
		r.Rescue.End()
	case k.PredatesPlacement(g) && r.Votes() && !r.Rescue.Active() && !k.surveying:
		g.shrinking = true
		k.noteWentBack(g)
		r.Rescue.Begin([]ident.Server{k.config.Server})
		k.env.Campaign(g.ID)
	}
}

// MetTwin handles another running server that has this one's identity. The one that runs on the other's data under a new name gives way.
func (k *Keeper) MetTwin(name string) {
	if k.clone || name != k.name || name == k.config.Name {
		return
	}
	k.clone = true
	k.step.Log(event.Error, fmt.Sprintf("The data directory is a copy of that of the running server %q; setting it aside to join as a new server", name))
}

// Clone reports whether the data directory is a copy of that of another running server.
func (k *Keeper) Clone() bool { return k.clone }
