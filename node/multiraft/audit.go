package multiraft

import (
	"maps"
	"slices"

	"weir/spec/assert"
)

// Audit asserts the invariants of the streams, and that witnesses will hear of those that have advanced.
func (gs *Groups) Audit() {
	for _, g := range gs.running {
		assert.True(!g.history.advanced || slices.Contains(gs.positions.advanced, g), "witnesses will hear of a new position", uint64(g.ID))
		if g.Stream != nil && g.Replica.Broken() == nil {
			g.Stream.Audit()
		}
	}

	for _, server := range slices.Sorted(maps.Keys(gs.positions.reports)) {
		assert.True(gs.peers.Get(server) != nil, "a report of positions ends with its session", uint64(server))
	}
}
