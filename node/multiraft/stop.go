package multiraft

import (
	"fmt"
	"time"

	"weir/disk/vfs"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/multiraft/internal/volumes"
	"weir/node/replica"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A replica ends for one of two reasons: its stream has moved to other servers (dropReplica), or was deleted (deleteStream). Both take
// some of these steps:
//
//	step             the replica in memory     its entries in the shared log   its files
//	resign           stops serving clients     stay                            stay
//	retireReplica    is stopped and released   stay                            stay
//	dropLog          -                         are dropped                     move to the quarantine
//	setAside         -                         are dropped                     are kept, so that a single server can start on them
//	deleteData       -                         are dropped                     are deleted at once (event.Op.Reap)
//
// The methods named Forget and removeStream end what one part of the server does for the group. Condemn stops a faulty replica later in
// the step, and keeps its log and its files for the repair.

// dropReplica drops the local replica of a stream that lives on elsewhere, and removes its files, unless they have to wait for
// an answer of the leader (replaced.go). Its subjects stay captured.
func (gs *Groups) dropReplica(g *Group, fate volumes.Fate) {
	var tip volumes.Tip
	if fate == volumes.AskLeader {
		tip = g.onVolume().Tip()
	}

	gs.resign(g)
	gs.retireReplica(g)
	gs.markAbsent(g)
	gs.usage.update(g)
	gs.observer.ReplicaDropped(g)
	gs.checkpointer.noteReplicaDropped(g)
	if fate == volumes.AskLeader {
		gs.awaitLeader(g, tip)
		return
	}
	gs.deleteData(g, fate == volumes.Keep)
}

// deleteStream removes a stream whose deletion is committed.
func (gs *Groups) deleteStream(g *Group) {
	keep := gs.volumes.Fate(g.onVolume(), g.life.kept != nil) != volumes.Delete || g.life.state == groupReplaced
	gs.volumes.Forget(g.ID)
	// After a restore from older volumes, the catalog lacks the newer streams, and can give their ids to other streams. The leader that
	// was announced for this id may belong to one of those.
	idMayBeReused := gs.catalog.ByGroup(g.ID) != nil || !gs.catalog.Deleted(g.ID, gs.config.Server)
	if idMayBeReused {
		gs.leaders.keepAnnounced(g.ID)
	} else {
		gs.leaders.forget(g.ID)
	}
	gs.observer.StreamDeleting(g)
	g.endServing()
	gs.removeStream(g)
	gs.placement.Forget(g.ID)
	gs.repairs.Forget(g.ID)
	gs.usage.update(g)
	if g.life.state == groupAbsent {
		return // it has no files here
	}
	// Rewriting the log is expensive, so an ordinary deletion does without it.
	if gs.config.clustered() && g.mayHaveMissedEntries() {
		gs.checkpointer.noteEntriesSkipped()
	}
	waiting := gs.retireReplica(g)
	gs.deleteData(g, keep)
	gs.observer.StreamDeleted(g, waiting)
}

// mayHaveMissedEntries reports whether the local replica is stopped, is without a leader, or has not applied all committed entries.
func (g *Group) mayHaveMissedEntries() bool {
	return g.life.state != groupRunning || g.Replica.Leader() == 0 || g.Replica.Behind()
}

// retireReplica stops a group's replica, if it has one, and returns its batches in flight.
func (gs *Groups) retireReplica(g *Group) []*replica.Batch {
	if g.Replica == nil {
		return nil
	}
	waiting := g.Replica.Retire()
	gs.snapshots.Forget(g.ID)
	gs.checkpointer.forgetIndex(g)
	gs.replicaStopped(g)
	return waiting
}

// deleteData drops a group from the log and deletes its files. The caller must have a committed catalog entry that ends the replica. keep
// says that this may be the only copy of the data, which is then set aside instead.
func (gs *Groups) deleteData(g *Group, keep bool) {
	if keep {
		gs.setAside(g.Entry)
		return
	}
	gs.submitDrop(g.ID)
	gs.drops[len(gs.drops)-1].Reap = true
}

// dropLog drops a group from the log and moves its files to the quarantine.
func (gs *Groups) dropLog(id ident.Group) {
	if id != CatalogID && gs.config.clustered() {
		// The other replicas may have erased a message that is in the log here. No entry will tell this server any more.
		gs.checkpointer.noteEntriesSkipped()
	}
	gs.submitDrop(id)
}

// submitDrop ends a group in the log, and queues the operation that takes its files away.
func (gs *Groups) submitDrop(id ident.Group) {
	assert.True(id != CatalogID || gs.placement.Bootstrap.Damaged(), "the catalog never ends, unless others have it")
	if id != CatalogID && gs.hasCatalog() {
		// Persist the catalog's commit index first. Otherwise a restart could recreate the group from a stale catalog, empty and without
		// its votes.
		gs.journal.Append(gs.catalogGroup.Replica.CommitWrite())
	}
	gs.journal.Drop(id)
	gs.drops = append(gs.drops, event.Op{Kind: event.Drop, Ticket: gs.journal.Ticket(), Group: id})
}

// dropRetryInterval is the time between two attempts to remove the files of a group.
const dropRetryInterval = 2 * time.Second

// dropped handles the completion of a Drop.
func (gs *Groups) dropped(c *event.Completion) {
	passing := vfs.Retriable(c.Err)
	if passing {
		gs.step.Timers.Set(gs.step.Mono+int64(dropRetryInterval), step.TimerDropRetry, uint64(c.Group))
	}
	if passing && c.Again {
		return // the first failure is in the log
	}

	gs.journal.NoteFreed()
	switch {
	case passing:
		gs.step.Log(event.Warn, fmt.Sprintf("Failed to remove the files of deleted group %d, and will keep trying: %v", c.Group, c.Err))
	case c.Err != nil:
		gs.step.Log(event.Error, fmt.Sprintf("Failed to remove the files of deleted group %d: %v", c.Group, c.Err))
	}
}

// retryDrop repeats a Drop that has met a passing error, unless the group has come back to this server.
func (gs *Groups) retryDrop(id ident.Group) {
	if g := gs.byID[id]; g == nil || g.life.state == groupAbsent {
		gs.drops = append(gs.drops, event.Op{Kind: event.Drop, Ticket: gs.journal.Ticket(), Group: id, Again: true})
	}
}

// machinePanicked stops the replica whose state machine panicked; other streams are unaffected. A panic in the catalog ends the process,
// because a half-updated catalog could delete live streams.
func (gs *Groups) machinePanicked(g *Group, fault *replica.Fault) {
	if gs.config.Panicked != nil {
		gs.config.Panicked(fault)
	}
	if g == gs.catalogGroup {
		panic(fmt.Errorf("the catalog of streams is not usable: %w; the server ends so that no stream is changed by it: keep the data "+
			"directory, report this, and start a version without the defect", fault))
	}
	gs.repairs.Condemn(g.ID, fault)
}
