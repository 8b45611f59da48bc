package multiraft

import (
	"slices"

	"weir/node/event"
	"weir/node/replica"
	"weir/spec/assert"
	"weir/spec/ident"
)

// dropReplica drops the local replica of a stream that lives on elsewhere, and removes its files. Its subjects stay captured.
func (l *lifecycle) dropReplica(g *Group) {
	l.groups.resign(g)
	l.endReplica(g)
	g.Replica, g.Stream, g.Index = nil, nil, nil
	l.groups.repairs.Watch(g.ID)
	l.groups.usage.noteUse(g)
	l.groups.world.GivenUp(g)
	g.saving, g.moved, g.firstUnsaved, g.rewrite = false, false, 0, 0
	l.deleteData(g.ID)
}

// endStream removes a stream whose deletion is committed.
func (l *lifecycle) endStream(g *Group) {
	l.groups.leaders.Forget(g.ID)
	l.groups.world.Ending(g)
	g.serving = false
	if key := (streamKey{g.Entry.Account, g.Entry.Name}); l.groups.byName[key] == g { // a new stream may already have the name
		delete(l.groups.byName, key)
	}
	delete(l.groups.byID, g.ID)
	l.groups.placement.Forget(g.ID)
	l.groups.repairs.Forget(g.ID)
	l.groups.usage.noteUse(g)
	if g.Replica == nil && !g.Health.Stopped() {
		return
	}
	waiting := l.endReplica(g)
	l.deleteData(g.ID)
	l.groups.world.Ended(g, waiting)
}

// endReplica retires a group's replica and returns its batches in flight.
func (l *lifecycle) endReplica(g *Group) []*replica.Batch {
	if g.Replica == nil {
		return nil
	}
	waiting := g.Replica.Retire()
	l.groups.transfers.Forget(g.ID)
	l.groups.saver.forget(g)
	l.groups.order = slices.DeleteFunc(l.groups.order, func(other *Group) bool { return other == g })
	return waiting
}

// deleteData is endLog for a replica that a committed catalog entry has ended. Its disk space is freed at once.
func (l *lifecycle) deleteData(id ident.Group) {
	l.endLog(id)
	l.drops[len(l.drops)-1].Reap = true
}

// endLog drops a group from the log and moves its files to the quarantine.
func (l *lifecycle) endLog(id ident.Group) {
	assert.True(id != CatalogID || l.groups.placement.Damaged(), "the catalog never ends, unless others have it")
	if id != CatalogID && l.groups.catalogGroup.Replica != nil {
		// Persist the catalog's commit index first. Otherwise a restart could recreate the group from a stale catalog, empty and without
		// its votes.
		l.groups.journal.Append(l.groups.catalogGroup.Replica.CommitWrite())
	}
	l.groups.journal.End(id)
	l.drops = append(l.drops, event.Op{Kind: event.Drop, Ticket: l.groups.journal.Ticket(), Group: id})
}

// Ending reports whether the drop of a group is not yet durable.
func (gs *Groups) Ending(id ident.Group) bool { return gs.journal.Ending(id) }
