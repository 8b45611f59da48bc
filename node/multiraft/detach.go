package multiraft

import (
	"fmt"
	"slices"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/replica"
)

// Normally the streams follow each entry of the catalog. In two cases the entries on the way would end replicas that the newest catalog
// still has here: while a replaced server catches up with its own return, and while a server fetches a catalog that has gone on from old
// volumes without it. The streams are then detached: they keep the catalog that they have, serve nothing, and switch in one step.

// detach leaves the streams with the given catalog, which no replica applies entries to.
func (gs *Groups) detach(frozen *meta.Machine) {
	gs.catalog = frozen
	gs.recovery.detached = true
	gs.status.catalogCurrent = false
	for _, g := range slices.Clone(gs.running) {
		if g.ID != CatalogID {
			gs.resign(g)
		}
	}
}

// appliedCatalog returns the state of the catalog's replica.
func (gs *Groups) appliedCatalog() *meta.Machine {
	return gs.catalogGroup.Replica.Machine().(*meta.Machine)
}

// awaitsReturn reports whether this server is replaced, as far as the catalog's replica has got.
func (gs *Groups) awaitsReturn() bool {
	own := gs.appliedCatalog().Server(gs.config.Server)
	return own != nil && own.MayReturn()
}

// followCatalog detaches or attaches the streams after the catalog's replica has advanced.
func (gs *Groups) followCatalog() {
	switch away := gs.awaitsReturn() || gs.volumes.Forked(); {
	case !away || gs.catalogGroup.Replica.Serving():
		gs.attach()
	case !gs.recovery.detached && !gs.status.catalogCurrent:
		gs.detach(gs.catalog.Clone())
	}
}

// attach switches detached streams to the state of the catalog's replica.
func (gs *Groups) attach() {
	if !gs.recovery.detached {
		return
	}
	old := gs.catalog
	gs.catalog = gs.appliedCatalog()
	gs.recovery.detached = false
	gs.catalogReplaced(old)
	gs.checkpointer.force(gs.catalogGroup)

	for _, g := range slices.Clone(gs.running) {
		ledAlone := g.Entry != nil && g.Replica.SoleVoter() && g.Replica.IsLeader()
		if ledAlone && gs.volumes.Forked() && len(g.Entry.Replicas) > 1 && g.Entry.IsConverged() {
			gs.repairs.Fence(g.ID, fmt.Errorf("%w: this one has gone on alone", replica.ErrLogDiverged))
		}
	}
	gs.volumes.SetForked(false)
}

// abandonCatalog gives up a replica of the catalog whose history is not that of the majority. Its files stay until a leader invites this server.
func (gs *Groups) abandonCatalog() {
	g := gs.catalogGroup
	gs.step.Log(event.Error, fmt.Sprintf("The other servers have another history of the stream catalog, as after a restore of their volumes; "+
		"this server adopts it, and sets aside the streams that it lacks: %v", g.Replica.Broken()))
	gs.resign(g)
	gs.retireReplica(g)
	gs.detach(gs.catalog)
	gs.volumes.SetForked(true)

	gs.placement.Await(gs.newCatalogGroup(), true)
	gs.placement.Introduce()
}
