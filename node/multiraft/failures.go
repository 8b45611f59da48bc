package multiraft

import (
	"errors"
	"fmt"

	"weir/node/event"
	"weir/node/replica"
)

// logWorld adapts Groups to journal.World.
type logWorld struct{ gs *Groups }

// Now implements journal.World.
func (w logWorld) Now() int64 { return w.gs.now.Mono }

// Log implements journal.World.
func (w logWorld) Log(level event.Level, text string) { w.gs.world.Log(level, text) }

// Failed implements journal.World. Proposals stop; the applied state stays readable.
func (w logWorld) Failed(err error) {
	for _, g := range w.gs.order {
		g.Replica.Fail(err)
	}
}

// Full implements journal.World. Reads blocked behind entries that cannot be appended are answered from the applied state, since nothing
// later was acknowledged.
func (w logWorld) Full() {
	for _, g := range w.gs.order {
		g.Replica.Reads.SkipProposals()
	}
	w.gs.ticker.transferAll()
}

// Short implements journal.World.
func (w logWorld) Short() { w.gs.ticker.transferAll() }

// transferAll transfers all leaderships, because other servers may still have disk space.
func (t *ticker) transferAll() {
	for _, g := range t.groups.order {
		if g.Leads() && len(g.Replica.Members()) > 1 {
			t.groups.placement.HandOver(g.ID)
		}
	}
}

// Trouble returns the state of the log: failed permanently, out of space, or down to the space reserved for deletions. Each is nil if it
// does not apply.
func (gs *Groups) Trouble() (failed, full, short error) {
	return gs.journal.Failure(), gs.journal.Full(), gs.journal.Short()
}

// notePanic stops the replica whose state machine panicked; other streams are unaffected. A panic in the catalog ends the process, because
// a half-updated catalog could delete live streams.
func (l *lifecycle) notePanic(g *Group, fault *replica.Fault) {
	if l.groups.config.Panicked != nil {
		l.groups.config.Panicked(fault)
	}
	if g == l.groups.catalogGroup {
		panic(fmt.Errorf("the catalog of streams is not usable: %w; the server ends so that no stream is changed by it: keep the data "+
			"directory, report this, and start a version without the defect", fault))
	}
	l.groups.repairs.Condemn(g.ID, fault)
}

// noteForgotten fences a replica whose log lacks entries that it acknowledged, or holds entries that a majority has lost.
func (l *lifecycle) noteForgotten(g *Group) {
	err := g.Replica.Broken()
	if lost := errors.Is(err, replica.ErrForgotten) || errors.Is(err, replica.ErrLogDiverged); lost && g.Entry != nil && !g.Health.Stopped() {
		l.groups.repairs.Fence(g.ID, err)
	}
}

// describe names a group for operators.
func (gs *Groups) describe(g *Group) string {
	if g.Entry == nil {
		return "the catalog"
	}
	return fmt.Sprintf("stream '%s > %s'", g.Entry.Account, g.Entry.Name)
}
