package multiraft

import (
	"fmt"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/replica"
)

// A server normally starts and removes its replicas of streams as it applies each entry of the catalog. In two cases, an old entry would
// remove a replica that the newest state of the catalog still places on this server:
//
//   - The cluster has replaced this server while it was down, and has admitted it again since. The log has the removal before the return.
//   - The other servers were restored from older volumes, and have continued the catalog without this server. Its own catalog then has
//     another history ("is forked"), so it fetches theirs from the start.
//
// While the server catches up, its streams are therefore detached from the catalog's replica: they keep a frozen copy of the catalog, and
// serve no client. followCatalog attaches them again, and they switch to the newest state in one step.

// detach leaves the streams with the given catalog, which no replica applies entries to.
func (gs *Groups) detach(frozen *meta.Machine) {
	gs.catalog = frozen
	gs.status.catalog.note(misled)
	for g := range gs.All() {
		if g.ID != CatalogID {
			gs.resign(g)
		}
	}
}

// appliedCatalog returns the state of the catalog's replica.
func (gs *Groups) appliedCatalog() *meta.Machine {
	return gs.catalogGroup.Replica.Machine().(*meta.Machine)
}

// awaitsReturn reports whether the applied entries of the catalog have replaced this server, and have not admitted it again yet.
func (gs *Groups) awaitsReturn() bool {
	own := gs.appliedCatalog().Server(gs.config.Server)
	return own != nil && own.MayReturn()
}

// followCatalog detaches or attaches the streams after the catalog's replica has advanced.
func (gs *Groups) followCatalog() {
	entriesMislead := gs.awaitsReturn() || gs.volumes.Forked()
	switch {
	case !entriesMislead || gs.catalogGroup.Replica.Serving():
		gs.attach()
	case gs.status.catalog == catalogCatchingUp:
		gs.detach(gs.catalog.Clone())
	}
}

// attach switches detached streams to the state of the catalog's replica.
func (gs *Groups) attach() {
	if !gs.status.catalog.detached() {
		return
	}
	old := gs.catalog
	gs.catalog = gs.appliedCatalog()
	gs.status.catalog.note(attached)
	gs.catalogReplaced(old)
	gs.checkpointer.force(gs.catalogGroup)

	for g := range gs.All() {
		ledAlone := g.Entry != nil && g.Replica.SoleVoter() && g.Replica.IsLeader()
		// Under the forked catalog this was the only replica, so it may have entries that the replicas in the majority's catalog lack.
		hasPeers := g.Entry != nil && len(g.Entry.Replicas) > 1 && g.Entry.IsConverged()
		if ledAlone && hasPeers && gs.volumes.Forked() {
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

	gs.placement.Bootstrap.Await(gs.newCatalogGroup(), true)
	gs.placement.Introduce()
}
