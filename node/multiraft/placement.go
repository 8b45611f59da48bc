package multiraft

import (
	"weir/model/command"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// placementWorld adapts Groups to placement.World.
type placementWorld struct{ gs *Groups }

var _ placement.World = placementWorld{}

// Now implements placement.World.
func (w placementWorld) Now() int64 { return w.gs.now.Mono }

// Log implements placement.World.
func (w placementWorld) Log(level event.Level, text string) { w.gs.world.Log(level, text) }

// Hello implements placement.World.
func (w placementWorld) Hello() peerwire.Hello { return w.gs.world.Hello() }

// Unclaimed implements placement.World.
func (w placementWorld) Unclaimed() int { return len(w.gs.lifecycle.recovered) }

// Start implements placement.World.
func (w placementWorld) Start(b *placement.Birth) error { return w.gs.lifecycle.startCatalog(b, nil) }

// Catalog implements placement.World.
func (w placementWorld) Catalog() *meta.Machine { return w.gs.catalog }

// Current implements placement.World.
func (w placementWorld) Current(then func(ok bool)) { w.gs.ReadCatalog(then) }

// Consult implements placement.World.
func (w placementWorld) Consult(then func(ok bool)) { w.gs.Consult(w.gs.catalogGroup, then) }

// Propose implements placement.World.
func (w placementWorld) Propose(c *command.Command) { w.gs.lifecycle.proposeToCatalog(c) }

// Replica implements placement.World.
func (w placementWorld) Replica(id ident.Group) placement.Replica {
	if g := w.gs.byID[id]; g != nil && g.Replica != nil {
		return g.Replica
	}
	return nil
}

// Leads implements placement.World.
func (w placementWorld) Leads(id ident.Group) bool {
	g := w.gs.byID[id]
	return g != nil && g.Leads()
}

// CanChange implements placement.World.
func (w placementWorld) CanChange(id ident.Group) bool {
	return w.Leads(id) && !w.gs.byID[id].Health.Stopped() && w.gs.journal.Full() == nil && w.gs.journal.Failure() == nil
}

// Wake implements placement.World.
func (w placementWorld) Wake(id ident.Group) { w.gs.ticker.awaken(w.gs.byID[id]) }

// Touch implements placement.World.
func (w placementWorld) Touch(id ident.Group) {
	tick, _ := w.gs.byID[id].Stream.Estimator().NextTick(command.Tick, w.gs.Time(w.gs.byID[id]))
	w.gs.Propose(w.gs.byID[id], &tick, nil)
}

// Change implements placement.World.
func (w placementWorld) Change(id ident.Group, c replica.Change) {
	_ = w.gs.byID[id].Replica.ChangeMembers(c, w.gs) // refused while another change is under way
}

// Transfer implements placement.World.
func (w placementWorld) Transfer(id ident.Group, to uint64) bool {
	return w.gs.transferLead(w.gs.byID[id], to)
}

// Leader implements placement.World.
func (w placementWorld) Leader(id ident.Group) ident.Server { return w.gs.Leader(id) }

// LedNanos implements placement.World.
func (w placementWorld) LedNanos(id ident.Group) int64 { return w.gs.now.Mono - w.gs.byID[id].ledSince }

// proposeToCatalog proposes a command to the catalog, forwarding it to the leader if necessary. It may be lost; callers check the catalog and
// retry.
func (l *lifecycle) proposeToCatalog(c *command.Command) {
	if l.groups.catalogGroup.Leads() {
		if l.groups.Refuses(l.groups.catalogGroup) == nil {
			l.groups.Propose(l.groups.catalogGroup, c, nil)
		}
		return
	}
	if to := l.groups.Leader(CatalogID); to != 0 && to != l.groups.config.Server {
		l.groups.peers.Send(to, &peerwire.Frame{Kind: peerwire.Propose, Group: CatalogID, Payload: command.Append(nil, c)})
	}
}

// proposeFor proposes a command forwarded by another server, if this server leads the catalog.
func (l *lifecycle) proposeFor(f *peerwire.Frame) error {
	c, err := command.Parse(f.Payload)
	if err == nil {
		err = meta.CheckForwarded(&c)
	}
	if err != nil {
		return err
	}
	if l.groups.catalogGroup != nil && l.groups.catalogGroup.Leads() && l.groups.Refuses(l.groups.catalogGroup) == nil {
		l.groups.Propose(l.groups.catalogGroup, &c, nil)
	}
	return nil
}

// followCatalog proposes the catalog's configuration to a stream that has an older one.
func (l *lifecycle) followCatalog(g *Group) {
	if g.Health.Stopped() || !g.Leads() || g.Stream.ConfigVersion() >= g.Entry.Version || g.following >= g.Entry.Version {
		return
	}
	g.following = g.Entry.Version
	l.groups.Propose(g, new(command.PutStreamArgs{Config: g.Entry.JSON, Version: g.Entry.Version}.Command()), nil)
}
