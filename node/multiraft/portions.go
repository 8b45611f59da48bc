package multiraft

import (
	"weir/node/internal/fairshare"
	"weir/node/replica"
)

// applyPortions limits how much of a group's log one step applies while its account competes with others, or when an entry is costly.
func (g *Group) applyPortions(gs *Groups, config *replica.Config) {
	if g.Account != nil {
		config.Shares, config.BatchBytes, config.Postpones = gs.world.Shared, fairshare.ApplyBytes, func(entry []byte) bool {
			if gs.stopping || gs.transfers.Holds(g.ID) || gs.turns.Alone(g.Account.Name(), gs.now.Mono) {
				return false
			}
			return gs.proposals.portions.Postpones(&g.Account.portion, g.ID, len(entry))
		}
		config.Estimator = func() replica.Estimator { return g.Stream.Estimator() }
	}
	config.Prepares = func(entry []byte) bool {
		if g.ID == CatalogID && !gs.lifecycle.opened {
			return false // clients may rely on these streams already
		}
		waits := g.Account != nil && (g.Replica.Serving() || !g.Replica.IsLeader()) && gs.proposals.portions.Exhausted(&g.Account.portion, g.ID)
		return (waits || gs.proposals.slicer.Prepares(g.Replica, entry)) && !gs.stopping && !gs.transfers.Holds(g.ID)
	}
}

// applyPostponed does one slice of long work, and continues applying the entries that earlier steps deferred.
func (p *proposals) applyPostponed() {
	behind := p.portions.Take()
	if g := p.groups.byID[p.slicer.Next()]; g != nil && g.Replica != nil {
		p.groups.world.WorkFor(g.Account)
		if p.slicer.Work(g.Replica, g.Index); g.Index != nil {
			p.groups.saver.touch(g)
		}
		behind = append(behind, g.ID)
	}
	for _, id := range behind {
		if g := p.groups.byID[id]; g != nil && g.Replica != nil {
			p.groups.world.WorkFor(g.Account)
			g.Replica.Advance(p.groups)
			if g.Replica.Dirty() {
				p.markDirty(g)
			}
		}
	}
}

// outOfTime reports whether a memory stream must wait because its account has exceeded its time share. File streams are throttled by their
// syncs instead.
func (g *Group) outOfTime(gs *Groups) bool {
	if !gs.world.Shared() || g.Account == nil || !g.Replica.Volatile() || gs.stopping {
		return false
	}
	rest := gs.turns.Rest(g.Account.Name(), gs.now.Mono)
	if rest > 0 {
		gs.proposals.awaitGathered(g, gs.now.Mono+rest)
	}
	return rest > 0
}
