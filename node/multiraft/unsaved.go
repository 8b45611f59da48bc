package multiraft

import (
	"errors"
	"fmt"

	"weir/disk/wal"
	"weir/node/event"
)

// The log keeps a group's entries until a checkpoint covers them. So a stream that runs, but cannot be checkpointed, would fill the disk that
// all streams share. Its replica first gives up the leadership, and then takes no more messages.
const (
	// unsavedCheckpoints is how many times CheckpointBytes such a stream may apply, though at least unsavedBytesMin.
	unsavedCheckpoints = 3
	unsavedBytesMin    = 256 << 10
)

func (c *Config) unsavedLimit() int {
	return max(unsavedCheckpoints*c.CheckpointBytes, unsavedBytesMin)
}

// unsavable reports whether the group's checkpoints fail or are not allowed.
func (g *Group) unsavable() bool { return g.checkpointer.err != nil || g.Health.Doubtful() }

// awaitsCheckpoint reports whether the stream takes no messages until it has been checkpointed.
func (g *Group) awaitsCheckpoint() bool { return g.saves.overdue && g.unsavable() }

// checkUnsaved compares a stream's uncovered entries with the limit. A full disk has rules of its own.
func (c *checkpointer) checkUnsaved(g *Group) {
	bytes := g.Replica.Checkpoints.UnsavedBytes()
	if bytes < c.config.unsavedLimit() || g.saves.overdue || !g.unsavable() || g.ID == CatalogID || c.journal.Short() != nil {
		return
	}

	g.saves.overdue = true
	c.step.Log(event.Error, fmt.Sprintf("No checkpoint covers the last %d KiB of %s, so this replica takes no messages until one succeeds; "+
		"remove the cause that was logged before", bytes>>10, g.describe()))
}

// saveIfUnreadable checkpoints a group whose entries the log could not read back: its memory may be their last copy. err may be nil.
func (gs *Groups) saveIfUnreadable(err error) {
	failure, ok := errors.AsType[*wal.ReadBackError](err)
	if !ok {
		return
	}

	if g := gs.withReplica(failure.Group); g != nil && g.Durable() && !g.unsavable() {
		gs.checkpointer.force(g)
	}
}
