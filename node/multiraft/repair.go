package multiraft

import (
	"weir/disk/msgstore"
	"weir/node/event"
	"weir/node/multiraft/internal/repair"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// repairWorld adapts Groups to repair.World.
type repairWorld struct{ gs *Groups }

var _ repair.World = repairWorld{}

// Now implements repair.World.
func (w repairWorld) Now() int64 { return w.gs.now.Mono }

// Log implements repair.World.
func (w repairWorld) Log(level event.Level, text string) { w.gs.world.Log(level, text) }

// Name implements repair.World.
func (w repairWorld) Name(id ident.Group) string { return w.gs.describe(w.gs.byID[id]) }

// Send implements repair.World.
func (w repairWorld) Send(to ident.Server, f *peerwire.Frame) { w.gs.peers.Send(to, f) }

// Replica implements repair.World.
func (w repairWorld) Replica(id ident.Group) repair.Replica {
	if g := w.gs.byID[id]; g != nil && g.Replica != nil {
		return g.Replica
	}
	return nil
}

// Leads implements repair.World.
func (w repairWorld) Leads(id ident.Group) bool { return w.gs.byID[id].Leads() }

// HandOver implements repair.World.
func (w repairWorld) HandOver(id ident.Group) { w.gs.placement.HandOver(id) }

// Shared implements repair.World.
func (w repairWorld) Shared(id ident.Group) bool {
	gs, g := w.gs, w.gs.byID[id]
	switch {
	case !gs.clustered():
		return false
	case g == gs.catalogGroup:
		members := g.Replica.Members()
		return len(members) > 1 || !replica.HasMember(members, g.Replica.ID()) // a joining replica does not know the members yet
	}
	return len(g.Entry.Replicas) > 1
}

// Fetch implements repair.World.
func (w repairWorld) Fetch(id ident.Group, from ident.Server) { w.gs.transfers.Repair(id, from) }

// Renew implements repair.World.
func (w repairWorld) Renew(id ident.Group) {
	renewSections(w.gs.byID[id].Replica, w.gs.byID[id].Index)
	w.gs.saver.wantSave(w.gs.byID[id])
}

// Postpone implements repair.World.
func (w repairWorld) Postpone(id ident.Group, nanos int64) { w.gs.transfers.Suspend(id, nanos) }

// Postponed implements repair.World.
func (w repairWorld) Postponed(id ident.Group) bool { return w.gs.transfers.Suspended(id) }

// Stop implements repair.World.
func (w repairWorld) Stop(id ident.Group, why error) {
	gs, g := w.gs, w.gs.byID[id]
	if g.Replica != nil {
		if g.Leads() {
			gs.placement.HandOver(g.ID)
		}
		g.Replica.Fail(why)
		gs.resign(g)
	}
	if mine, ok := g.Entry.On(gs.config.Server); ok {
		g.stoppedID = mine.ID
	}
}

// Replace implements repair.World. Replacing a replica deletes its data, so the leader must first confirm that it has a majority. Without
// one, the damaged log may be the last copy of acknowledged messages and is kept for manual recovery.
func (w repairWorld) Replace(id ident.Group) bool {
	gs, g := w.gs, w.gs.byID[id]
	stopped, here := g.Entry.Member(gs.config.Server)
	if !gs.clustered() || !here || len(g.Entry.Replicas) < 2 {
		return false
	}
	gs.world.AskMajority(g, func(heard bool) {
		if !heard || gs.byID[g.ID] != g || !g.Health.Stopped() {
			return
		}
		if mine, ok := g.Entry.Member(gs.config.Server); ok && mine.ID == stopped.ID {
			view := gs.placement.View()
			c := view.Replace(g.Entry, mine.ID)
			gs.lifecycle.proposeToCatalog(&c)
		}
	})
	return true
}

// NextOnDisk implements repair.World.
func (w repairWorld) NextOnDisk(from ident.Group) (next ident.Group) {
	for _, g := range w.gs.order {
		if g.ID >= from && (next == 0 || g.ID < next) && g.Durable() && !g.Health.Stopped() && !w.gs.transfers.Installing(g.ID) {
			next = g.ID
		}
	}
	return next
}

// NextBlock implements repair.World.
func (w repairWorld) NextBlock(id ident.Group, after msgstore.BlockID) (msgstore.Scrub, bool) {
	if index := w.gs.byID[id].Index; index != nil {
		return index.TakeScrub(after)
	}
	return msgstore.Scrub{}, false
}

// Order implements repair.World.
func (w repairWorld) Order(op event.Op) event.Ticket { return transferWorld(w).Order(op) }
