package multiraft

import (
	"slices"

	"weir/model/command"
	"weir/model/meta"
	"weir/node/multiraft/internal/placement"
	"weir/node/multiraft/internal/succession"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Bootstrapped reports whether all servers that bootstrap the catalog have joined it; it rejects client commands until then. It is always
// true for streams.
func (gs *Groups) Bootstrapped(g *Group) bool {
	return g != gs.catalogGroup || gs.placement.Bootstrap.Complete()
}

// Awaited says what a clustered server without a catalog is waiting for, and is "" otherwise.
func (gs *Groups) Awaited() string { return gs.placement.Bootstrap.Awaited() }

// CatalogID returns the identity of the cluster, or 0 as long as this server has no replica of the catalog.
func (gs *Groups) CatalogID() ident.Server { return gs.placement.Bootstrap.Founder() }

// Unclaimed returns the number of recovered streams that the catalog has not named yet.
func (gs *Groups) Unclaimed() int { return len(gs.recovery.unclaimed) }

// Unused reports whether a clustered server has the catalog of a start without a cluster, and no stream. Even a server without routes must
// not serve that catalog, because it may have been installed anew for a cluster that exists.
func (gs *Groups) Unused() bool { return gs.mayBeUnused() && gs.catalogGroup.Leads() }

// mayBeUnused is Unused by the part of the catalog's log that is applied so far.
func (gs *Groups) mayBeUnused() bool {
	return gs.config.clustered() && gs.placement.Bootstrap.NeverClustered() && len(gs.catalog.All())+gs.Unclaimed() == 0
}

// KnowsOtherServers reports whether the local copy of the catalog names a server besides this one. It needs no leader.
func (gs *Groups) KnowsOtherServers() bool {
	isOther := func(m replica.Member) bool { return m.Server != gs.config.Server }
	return gs.hasCatalog() && (slices.ContainsFunc(gs.catalogGroup.Replica.Members(), isOther) || len(gs.catalog.Servers()) > 1)
}

// View returns the servers that this one reaches, their room, and its rules of placement.
func (gs *Groups) View() meta.View { return gs.placement.View() }

// Obsolete reports whether this server has started on a data directory that its cluster has removed and needs no more. It can then join
// as a new server. One that is removed while it runs stays out, as the operator is about to stop it.
func (gs *Groups) Obsolete() bool {
	return gs.volumes.Clone() || gs.placement.Released() && !gs.status.wasMember
}

// Removed reports whether this server was removed from its cluster.
func (gs *Groups) Removed() bool { return gs.placement.Removed() }

// Ban proposes to the catalog that a removed server must never be talked to again. The proposal may be lost; meta.Machine.Lost shows its
// effect.
func (gs *Groups) Ban(server ident.Server) { gs.proposeToCatalog(new(meta.Ban(server))) }

// FillHello adds the versions and the state of the groups to a handshake.
func (gs *Groups) FillHello(h *peerwire.Hello) {
	gs.placement.Bootstrap.FillHello(h)
	gs.readiness.fillHello(h)
	h.Troubles = gs.handovers.announced
	h.Space = gs.announcedSpace
	h.Leaving = gs.step.Phase.Leaving()
	h.Stopping = gs.step.Phase.Draining()
	h.Versions = gs.upgrade.Versions()
}

// placementEnv adapts Groups to placement.Env.
type placementEnv struct{ gs *Groups }

func (e placementEnv) Unclaimed() int { return e.gs.Unclaimed() }

func (e placementEnv) Catalog() *meta.Machine { return e.gs.Catalog() }

func (e placementEnv) Hello() peerwire.Hello { return e.gs.hello() }

func (e placementEnv) Start(initial *placement.InitialState) error {
	return e.gs.startCatalog(initial, nil)
}

func (e placementEnv) ReadBarrier(then func(ok bool)) { e.gs.CatalogReadBarrier(then) }

func (e placementEnv) ConfirmLeadership(then func(ok bool)) {
	e.gs.proposer.ConfirmLeadership(e.gs.catalogGroup, then)
}

func (e placementEnv) Propose(c *command.Command) { e.gs.proposeToCatalog(c) }

func (e placementEnv) Replica(id ident.Group) placement.Replica {
	if g := e.gs.withReplica(id); g != nil {
		return g.Replica
	}
	return nil
}

func (e placementEnv) Leads(id ident.Group) bool { return e.gs.leads(id) }

func (e placementEnv) CanChange(id ident.Group) bool {
	return e.gs.leads(id) && !e.gs.byID[id].Health.Stopped() && e.gs.journal.Full() == nil && e.gs.journal.Failure() == nil
}

func (e placementEnv) MaxHAAssets() int {
	if limits := e.gs.accounts.serverLimits(); limits != nil {
		return limits.MaxHAAssets
	}
	return 0
}

func (e placementEnv) AddSpace(view *meta.View) { e.gs.AddSpace(view) }

func (e placementEnv) RaiseExpected() bool { return e.gs.upgrade.Expected() }

func (e placementEnv) Wake(id ident.Group) { e.gs.ticker.wake(e.gs.byID[id], e.gs) }

func (e placementEnv) ProposeTick(id ident.Group) {
	g := e.gs.byID[id]
	tick, _ := g.Stream.Estimator().NextTick(command.Tick, e.gs.Time(g))
	e.gs.proposer.Propose(g, &tick, nil)
}

func (e placementEnv) Change(id ident.Group, c replica.Change) {
	_ = e.gs.byID[id].Replica.ChangeMembers(c, e.gs) // refused while another change is under way
}

func (e placementEnv) HandOver(id ident.Group) {
	e.gs.handovers.review(e.gs.byID[id], succession.Outgoing, 0)
}

func (e placementEnv) Damaged(server ident.Server, id ident.Group) bool {
	if p := e.gs.peers.Get(server); p != nil {
		return p.Hello.Troubles.HasDamage(id)
	}
	return server == e.gs.config.Server && e.gs.handovers.announced.HasDamage(id)
}
