package multiraft

import (
	"slices"

	"weir/node/replica"
	"weir/spec/assert"
)

// Audit asserts the invariants of the groups and their streams, and that witnesses will hear of those that have advanced.
func (gs *Groups) Audit() {
	for g := range gs.All() {
		g.Replica.Audit()
		if g.Stream != nil && g.Replica.Broken() == nil {
			g.Stream.Audit()
			g.Index.Audit(g.Stream.State().Msgs)
		}
	}
	gs.volumes.Audit()

	for _, g := range gs.byID { // order-free: each is judged by itself
		gs.auditGroup(g)
	}
	for _, g := range gs.slots {
		assert.True(g == nil || gs.byID[g.ID] == g, "a slot holds a registered group")
	}
	gs.auditList(gs.running, "running == the groups with a replica", func(g *Group) bool { return gs.has(g) && g.Replica != nil })
	gs.auditList(gs.checkpointer.due, "the flag due agrees with its list", func(g *Group) bool { return g.checkpointer.due })
	gs.auditList(gs.checkpointer.active, "the flag active agrees with its list", func(g *Group) bool { return g.checkpointer.active })
	gs.auditList(gs.ticker.awake, "the flag awake agrees with its list", func(g *Group) bool { return g.ticker.awake })
}

func (gs *Groups) auditGroup(g *Group) {
	id := uint64(g.ID)
	assert.True(!gs.snapshots.Installing(g.ID) || !gs.checkpointer.writing(g), "no write is under way during an installation", id)
	state := g.life.state
	assert.True((g.Replica != nil) == (state == groupRunning || state == groupFenced), "a group's state says whether it has a replica", id)
	assert.True(g.Health.Stopped() == (state >= groupFenced), "a group's state says whether it is stopped", id)
	if g.ID == CatalogID {
		return
	}

	// A replica that stops during the installation of a snapshot, or is fenced because it differs from that snapshot, keeps its own machine.
	// The stream has the one that fits the new files.
	applies := g.Replica != nil && g.Replica.Broken() == nil
	assert.True(!applies || g.Replica.Machine() == g.Stream, "a stream has the state machine of its replica", id)
	assert.True(!gs.status.catalog.detached() || !g.serving, "no stream is served while the catalog is detached", id)
}

// auditList asserts that a list has each group that belongs in it once, and no other group.
func (gs *Groups) auditList(list []*Group, rule string, belongs func(*Group) bool) {
	listed := make(map[*Group]bool, len(list))
	for _, g := range list {
		assert.True(belongs(g) && !listed[g], rule, uint64(g.ID))
		listed[g] = true
	}
	for _, g := range gs.byID { // order-free: each is judged by itself
		assert.True(!belongs(g) || listed[g], rule, uint64(g.ID))
	}
}

// KeepsNeedlessEntries reports whether a group at rest has log entries in memory although none of its members is away.
func (gs *Groups) KeepsNeedlessEntries() bool {
	away := func(m replica.Member) bool { return !gs.ticker.reachable(m.Server) }
	return slices.ContainsFunc(gs.running, func(g *Group) bool {
		r := g.Replica
		return r.Quiesced() && r.Broken() == nil && r.LogBytes() > 0 && !slices.ContainsFunc(r.Members(), away)
	})
}
