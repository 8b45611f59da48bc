package multiraft

import (
	"weir/spec/assert"
	"weir/spec/ident"
)

// Leave starts transferring all leaderships to other servers.
func (gs *Groups) Leave() {
	gs.leaving = true
	gs.ticker.handOverAll()
}

// handOverAll transfers the leadership of every replicated group. It runs on each tick during a shutdown, because a transfer may fail or
// this server may be elected again.
func (t *ticker) handOverAll() {
	if !t.groups.leaving {
		return
	}
	for _, g := range t.groups.order {
		if g.Replica.IsLeader() && len(g.Replica.Members()) > 1 && !g.Replica.Transferring() {
			t.groups.placement.HandOver(g.ID)
		}
	}
}

// Left reports whether all transferable leaderships have been transferred.
func (gs *Groups) Left() bool {
	for _, g := range gs.order {
		if g.Replica.IsLeader() && len(g.Replica.Members()) > 1 && gs.placement.Successor(g.ID, 0) != 0 {
			return false
		}
	}
	return true
}

// Answered reports whether no caller is waiting for a command or a read.
func (gs *Groups) Answered() bool {
	if gs.reads.InFlight()+gs.reads.Waiting() > 0 {
		return false
	}
	for _, g := range gs.order {
		if g.Replica.HasWaiters() {
			return false
		}
	}
	return true
}

// ReplayBytesMin is the amount of log that justifies a checkpoint at shutdown. Replaying less is faster than syncing a checkpoint, and a
// server may have thousands of small streams.
const ReplayBytesMin = 64 << 10

// Shutdown checkpoints the groups with a long log, so that the next start has little to replay.
func (gs *Groups) Shutdown() {
	gs.stopping = true
	for _, g := range gs.order {
		if g.Durable() && g.Replica.Checkpoints.UnsavedBytes() >= ReplayBytesMin {
			gs.saver.wantSave(g)
		}
	}
}

// StepDown transfers the leadership of a group, to the preferred server if possible (0: any). The first result reports whether there is a
// successor, the second whether the transfer has started.
func (gs *Groups) StepDown(g *Group, preferred ident.Server) (someone, begun bool) {
	successor := gs.placement.Successor(g.ID, preferred)
	if successor == 0 {
		return false, false
	}
	assert.True(successor != g.Replica.ID(), "a leader steps down for another", uint64(g.ID))
	return true, gs.transferLead(g, successor)
}

// transferLead starts a leadership transfer and reports whether it could.
func (gs *Groups) transferLead(g *Group, to uint64) bool {
	g.ledSince = gs.now.Mono // back off in case it fails
	if !g.Replica.Transfer(to, gs) {
		return false
	}
	gs.proposals.markDirty(g) // the transfer waits for the open batch
	return true
}
