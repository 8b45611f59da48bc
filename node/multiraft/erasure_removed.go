package multiraft

import (
	"bytes"
	"slices"

	"weir/model/jsapi"
	"weir/node/event"
	"weir/spec/ident"
)

// The command EraseRemoved erases all messages that have left a stream. Nobody knows any more where those are, so the replica taints each
// block that holds a removed message, which gets the block rewritten. The checkpoint and the log are cleaned as for a single message
// (erasure.go). Unlike there, a client waits for the end, so the replica follows this one erasure through its phases, whichever single
// messages are erased meanwhile.
//
// For example, entry 40 has the command. The next checkpoint is a new file, and has the taints (renewing). The next round removes the entries up
// to 40 from the log (expunging). The first checkpoint after that without a tainted block, and without files kept for others, ends the
// erasure (replacing).
//
// Until then the checkpoints carry erasureMark. So a replica that has applied the entry, and is in no phase, has completed the erasure.

// erasurePhase is how far a replica has got with erasing its removed messages.
type erasurePhase uint8

const (
	// notErasing: no such erasure is under way.
	notErasing erasurePhase = iota
	// renewing: it waits for a checkpoint in a new file.
	renewing
	// expunging: it waits for the end of a round.
	expunging
	// replacing: it waits until the tainted blocks are rewritten and removed.
	replacing
	// retained: like replacing, but only files that a backup or a snapshot needs were left at the last checkpoint.
	retained
)

// removedErasure is a replica's state for the erasure of its removed messages. A group is in erasures.removing if it has a phase.
type removedErasure struct {
	phase erasurePhase
	index uint64 // the applied index at its beginning
	round int    // whose end ends the phase expunging
}

// eraseRemoved begins to erase the removed messages of a stream. An earlier such erasure becomes part of it.
func (c *checkpointer) eraseRemoved(g *Group) {
	if g.Durable() {
		g.Index.TaintRemoved()
		c.noteIndexChanged(g)
		c.followRemoved(g)
	}
}

// followRemoved is eraseRemoved for a replica whose blocks have their taints already.
func (c *checkpointer) followRemoved(g *Group) {
	g.saves.removed = removedErasure{phase: renewing, index: g.Stream.Applied()}
	if !slices.Contains(c.erasures.removing, g) {
		c.erasures.removing = append(c.erasures.removing, g)
	}
	c.noteErased(g)
	c.renewCheckpoint(g)
}

// resumeRemoved goes on after a start that has found a mark in the checkpoint. The mark does not say which kind of erasure it stands for.
func (c *checkpointer) resumeRemoved(g *Group, mark []byte) {
	switch {
	case g.Stream.ErasedAt() == 0:
	case bytes.Equal(mark, []byte(erasureMark)):
		c.followRemoved(g)
	default:
		c.eraseRemoved(g) // the checkpoint is a snapshot, and lacks the taints of the blocks that the replica has kept
	}
}

// sweepRemoved asks for the checkpoints that can end erasures. They also repeat the rewrites that have failed.
func (c *checkpointer) sweepRemoved() {
	e := &c.erasures
	e.removing = slices.DeleteFunc(e.removing, func(g *Group) bool { return !c.groups.has(g) || g.saves.removed.phase == notErasing })
	for _, g := range e.removing {
		if g.saves.removed.phase >= replacing {
			c.force(g)
		}
	}
}

// noteRenewed handles a checkpoint in a new file, whose entries the given round will remove from the log.
func (r *removedErasure) noteRenewed(index uint64, round int) {
	if r.phase == renewing && index >= r.index {
		r.phase, r.round = expunging, round
	}
}

// noteExpunged handles the end of a round.
func (c *checkpointer) noteExpunged(round int) {
	for _, g := range c.erasures.removing {
		if r := &g.saves.removed; r.phase == expunging && r.round <= round {
			r.phase = replacing
			c.force(g)
		}
	}
}

// prepareRemoved adds to a checkpoint what the erasure asks of it.
func (g *Group) prepareRemoved(save *event.Checkpoint) {
	if phase := g.saves.removed.phase; phase != notErasing {
		save.Update.Meta = []byte(erasureMark)
		save.EndsErasure = phase >= replacing && !g.Index.Tainted()
	}
}

// endRemoved handles a durable checkpoint with EndsErasure.
func (c *checkpointer) endRemoved(g *Group, filesRetained bool) {
	switch r := &g.saves.removed; {
	case r.phase < replacing: // another erasure has begun meanwhile
	case filesRetained:
		r.phase = retained
	default:
		*r = removedErasure{}
		c.force(g) // to take the mark off
	}
}

// ErasureState says how far this server has got with erasing the messages that had left a stream before the entry with an index.
func (gs *Groups) ErasureState(id ident.Group, index uint64) jsapi.ErasureState {
	g := gs.byID[id]
	switch {
	case g != nil && (g.Health.Stopped() || g.Health.Doubtful()):
		return jsapi.ErasureStopped
	case g == nil || g.Replica == nil || g.Stream == nil || g.Stream.ErasedAt() < index:
		return jsapi.ErasureBehind
	case g.saves.removed.phase == notErasing:
		return jsapi.ErasureComplete
	case g.checkpointer.err != nil || gs.journal.Short() != nil || gs.checkpointer.erasures.failing:
		return jsapi.ErasureDiskTrouble
	case g.saves.removed.phase == retained:
		return jsapi.ErasureRetained
	}
	return jsapi.ErasureRewriting
}
