package multiraft

import (
	"slices"

	"weir/node/replica"
)

// Audit asserts the invariants of the streams, and that witnesses will hear of those that have advanced.
func (gs *Groups) Audit() {
	for _, g := range gs.running {
		if g.Stream != nil && g.Replica.Broken() == nil {
			g.Stream.Audit()
		}
	}
	gs.volumes.Audit()
}

// KeepsNeedlessEntries reports whether a group at rest has log entries in memory although none of its members is away.
func (gs *Groups) KeepsNeedlessEntries() bool {
	away := func(m replica.Member) bool { return !gs.ticker.reachable(m.Server) }
	return slices.ContainsFunc(gs.running, func(g *Group) bool {
		r := g.Replica
		return r.Quiesced() && r.Broken() == nil && r.LogBytes() > 0 && !slices.ContainsFunc(r.Members(), away)
	})
}
