package multiraft

import (
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/node/internal/step"
)

// proposals tracks the groups that have commands to propose.
type proposals struct {
	groups     *Groups
	dirty      []*Group // groups with commands to propose
	dirtySpare []*Group // reused as the next dirty
	portions   fairshare.ApplyBudget
	slicer     backgroundWork
}

// proposeAll proposes the commands collected in this step and reports whether there were any.
func (p *proposals) proposeAll() bool {
	proposed := false
	// Swap the lists: flushing a group can mark groups dirty again.
	dirty := p.dirty
	p.dirty = p.dirtySpare[:0]
	for _, g := range dirty {
		g.dirty = false
		if p.groups.byID[g.ID] != g || g.Replica == nil {
			continue
		}
		if g.outOfTime(p.groups) {
			continue
		}
		p.groups.world.WorkFor(g.Account)
		at := event.Time{Mono: p.groups.now.Mono, Wall: p.groups.Time(g)}
		proposed = !p.groups.Crowded() && g.Replica.Flush(at, p.groups) || proposed
		if g.Replica.Dirty() {
			p.markDirty(g)
			p.awaitGathered(g, g.Replica.GatherUntil())
		}
	}
	if proposed {
		p.groups.transfers.Busy()
	}
	clear(dirty)
	p.dirtySpare = dirty[:0]
	return proposed
}

// awaitGathered sets the timer that ends a group commit delay, since no other input may arrive before then.
func (p *proposals) awaitGathered(g *Group, at int64) {
	if at != 0 && (g.gatherAt == 0 || at < g.gatherAt) {
		g.gatherAt = at
		p.groups.timers.Set(at, step.TimerGather, uint64(g.ID))
	}
}

// gathered ends a group commit delay.
func (p *proposals) gathered(g *Group, at int64) {
	if g.gatherAt == at {
		g.gatherAt = 0
	}
	if g.Replica != nil && g.Replica.Dirty() {
		p.markDirty(g)
	}
}

// markDirty notes that the group has commands to propose at the end of the step.
func (p *proposals) markDirty(g *Group) {
	if !g.dirty {
		g.dirty = true
		p.dirty = append(p.dirty, g)
	}
}

// lazyNanos is how long a lazy proposal may wait for other commands to share its entry.
const lazyNanos = int64(2e6)

// markLazy sets the timer for a lazy proposal; see ProposeLazily.
func (p *proposals) markLazy(g *Group) {
	if g.dirty || g.lazy {
		return
	}
	g.lazy = true
	p.groups.timers.Set(p.groups.now.Mono+lazyNanos, step.TimerLazy, uint64(g.ID))
}
