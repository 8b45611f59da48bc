package multiraft

import (
	"errors"
	"fmt"

	"weir/disk/checkpoint"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/replica"
	"weir/spec/ident"
)

// A snapshot is decoded before it replaces anything, so a replica would hold its state twice. A server that has room for only one copy
// would then be killed by every catch-up. So under a memory limit the replica drops its state first, and keeps only an outline of it. If the
// snapshot turns out to be of no use, the storage loads the state again from the replica's own checkpoint.

// unloadShare is the divisor of the memory limit that gives the size of an encoded state from which the old one is dropped. In memory a
// state takes up to about ten times that size.
const unloadShare = 256

// unloaded is a stream's state that is only on the disk while a snapshot is being installed. It implements event.Reloader.
type unloaded struct {
	replica *replica.Replica
	ticket  event.Ticket    // of the Install
	loader  *snapshotLoader // of the Install

	// machine is empty until ReloadState has filled it, which err says has failed.
	machine *stream.Machine
	err     error
}

func (u *unloaded) ReloadState(state *checkpoint.State, err error) {
	u.loader.machine = nil // there is no room for both
	if u.err = err; err == nil {
		_, _, u.err = restoreMachine(u.machine, state)
	}
}

// MakeRoom drops the state of a stream, once a checkpoint covers it. A state that could not be loaded again stays in memory.
func (e snapEnv) MakeRoom(id ident.Group, stateBytes uint64) (ready bool) {
	gs, g := e.gs, e.gs.byID[id]
	limit := uint64(gs.step.Budget)
	small := stateBytes < limit/unloadShare && !gs.step.Buggify.Now("unload-state", 100)
	if limit == 0 || small || g.Stream == nil || g.Stream.Applied() == 0 {
		return true
	}

	// The replica gets no Raft messages during the installation, so it can commit nothing more unless it votes alone.
	mayApply := g.Replica.Commit() > g.Stream.Applied() || g.Replica.SoleVoter()
	cannotSave := g.checkpointer.err != nil || gs.journal.Short() != nil || g.Health.Stopped() || g.Health.Doubtful() || g.replaying()
	if mayApply || cannotSave {
		return true
	}
	if g.Replica.Checkpoints.UnsavedBytes() > 0 {
		gs.checkpointer.schedule(g)
		return false
	}

	g.unloaded = &unloaded{replica: g.Replica, machine: gs.newMachine(g.Entry, g.Entry.Config, g.Entry.Version)}
	g.swapStream(g.Stream.Outline())
	return true
}

// submitInstall submits an Install, and has the storage reload the group's state after a failure if MakeRoom has dropped it.
func (gs *Groups) submitInstall(op event.Op) event.Ticket {
	g := gs.byID[op.Group]
	u := g.unloaded
	if u == nil || u.replica != g.Replica {
		return gs.submitWithTicket(op)
	}

	u.loader = op.Snapshot.Loader.(*snapshotLoader)
	op.Snapshot.Reloader = u
	u.ticket = gs.submitWithTicket(op)
	return u.ticket
}

// endUnloading handles the completion of an Install before package snap does. After a failure it gives the replica its state back.
func (gs *Groups) endUnloading(c *event.Completion) {
	g := gs.byID[c.Group]
	if g == nil || g.unloaded == nil || g.unloaded.ticket != c.Ticket {
		return
	}
	u := g.unloaded
	g.unloaded = nil
	// A replica whose snapshot is installed in part is stopped anyway.
	if g.Replica != u.replica || c.Err == nil || errors.Is(c.Err, event.ErrHalfInstalled) {
		return
	}

	if u.err == nil && u.machine.Digest() != g.Stream.Digest() {
		u.err = errors.New("the checkpoint has another state")
	}
	if u.err != nil {
		gs.repairs.Fence(g.ID, fmt.Errorf("a snapshot could not be installed (%v), and its own checkpoint could not be loaded again: %w", c.Err, u.err))
		return
	}
	g.swapStream(u.machine)
	gs.background.note(g.Replica, g.Index)
}
