package world

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/storage"
	"weir/sim/internal/excuse"
	"weir/sim/internal/plan"
	"weir/spec/ident"
)

// compactsEarly is a planted fault implemented here: the log is compacted when a checkpoint is submitted, not when it is durable.
const compactsEarly = "compacts-early"

// orderedSave executes compactsEarly.
func (m *machine) orderedSave(op *event.Op) {
	if m.w.plan.Plant != compactsEarly || op.Kind != event.Save {
		return
	}
	early := event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: op.Group, Compact: op.Save.Update.Index}}}
	m.submitted(&early)
	m.workers[logWorker].queue = append(m.workers[logWorker].queue, early)
}

// withoutEarlyCompactions leaves out the completions of what orderedSave submitted, which the server does not wait for.
func (m *machine) withoutEarlyCompactions(done []event.Completion) []event.Completion {
	if m.w.plan.Plant != compactsEarly {
		return done
	}
	return slices.DeleteFunc(done, func(c event.Completion) bool { return c.Kind == event.Persist && c.Ticket == 0 })
}

// checkCompaction checks that a compaction mark is covered by a checkpoint that would survive a power loss now.
func (m *machine) checkCompaction(write *wal.Write) {
	if write.Compact <= m.covered[write.Group] || m.Rotten || m.monitor.Forgot || len(m.active) > 0 {
		return // a fault may have destroyed the checkpoint
	}
	state, err := m.durableCheckpoint(write.Group)
	if err != nil || state.Index < write.Compact {
		if m.Disk.Deceived(Dir + "/groups") {
			return // the disk has silently lost a write, which the server cannot know yet
		}
		durable := fmt.Sprintf("is at %d", state.Index)
		if err != nil {
			durable = fmt.Sprintf("cannot be read: %v", err)
		}
		m.w.Invariants.Violate("compacted-before-durable", "node %d lets the log of group %d begin behind %d, its durable checkpoint %s",
			m.Index, write.Group, write.Compact, durable)
		return
	}
	m.checkSaved(write.Group, &state)
	m.covered.cover(write.Group, state.Index)
}

// coverage caches the index of each group's durable checkpoint during one incarnation.
type coverage map[ident.Group]uint64

func (c *coverage) cover(group ident.Group, index uint64) {
	if *c == nil {
		*c = coverage{}
	}
	(*c)[group] = index
}

// follow updates the cache after an operation. Marks of a dropped group may still be queued, and are harmless.
func (c *coverage) follow(op *event.Op) {
	switch {
	case op.Kind == event.Drop:
		c.cover(op.Group, math.MaxUint64)
	case (*c)[op.Group] == math.MaxUint64 && (op.Kind == event.Save || op.Kind == event.Install):
		delete(*c, op.Group)
	}
}

// syncsOtherCheckpoint reports whether an operation syncs a checkpoint that is not about the present blocks. An Install replaces the blocks. A
// Hollow syncs an earlier checkpoint, whose blocks were synced before it was written.
func syncsOtherCheckpoint(op event.Op) bool {
	return op.Kind == event.Install || op.Kind == event.Hollow
}

// checkBlocksDurable checks, before a checkpoint file is synced, that the group's message blocks are durable.
func (m *machine) checkBlocksDurable(name string) {
	if slices.ContainsFunc(m.executing, syncsOtherCheckpoint) {
		return
	}
	group, file, found := strings.Cut(name, "/checkpoint/")
	if !found {
		return
	}
	exempt := func(name string) bool { return slices.Contains(m.inherited, name) || m.savesWithout(group, name) }
	unsynced := slices.DeleteFunc(m.Disk.UnsyncedUnder(group+"/msgs/"), exempt)
	if len(unsynced) == 0 || m.Disk.Deceived(group) {
		return
	}
	m.w.Invariants.Violate("checkpoint-before-blocks", "node %d syncs %s of %s, and %v are not durable", m.Index, file, group, unsynced)
}

// checkInstalled checks that the blocks of a snapshot are durable once it is installed. That includes the blocks that the replica had before
// and has kept.
func (m *machine) checkInstalled(done []event.Completion) {
	if len(done) != 1 || done[0].Kind != event.Install || done[0].Err != nil {
		return
	}
	dir := Dir + "/" + storage.GroupDir(done[0].Group)
	unsynced := m.Disk.UnsyncedUnder(dir + "/msgs/")

	// A killed process may have left an erasure unsynced. The snapshot does not depend on that erasure if it has the block rewritten.
	for _, block := range done[0].Installed.Blocks {
		name := dir + "/msgs/" + msgstore.FileName(block.State.ID)
		at := slices.Index(unsynced, name)
		if at >= 0 && block.State.Tainted() && slices.Contains(m.inherited, name) {
			unsynced = slices.Delete(unsynced, at, at+1)
			m.w.trace.CountExcuse(excuse.ErasureUnsynced)
		}
	}

	if len(unsynced) > 0 && !m.Disk.Deceived(dir) {
		m.w.Invariants.Violate("installed-before-blocks", "node %d has installed a snapshot in %s, and %v are not durable", m.Index, dir, unsynced)
	}
}

// savesWithout reports whether a checkpoint of the group in dir is being saved, and none of those refers to the block in the named file.
// A full disk can interrupt the overwriting of such a block, which then stays unsynced until it is removed.
func (m *machine) savesWithout(dir, name string) bool {
	id, isBlock := msgstore.ParseFileName(path.Base(name))
	saves := false
	for i := range m.executing {
		op := &m.executing[i]
		if op.Kind != event.Save || !strings.HasSuffix(dir, "/"+storage.GroupDir(op.Group)) {
			continue
		}
		if slices.Contains(op.Save.Blocks, id) {
			return false
		}
		saves = true
	}
	return isBlock && saves
}

// submitted checks a log operation that the server hands to the disk.
func (m *machine) submitted(op *event.Op) {
	for i := range op.Writes {
		m.checkCompaction(&op.Writes[i])
	}
	if m.monitor.Overwrites(op) {
		m.trigger(plan.AfterOverwrittenTail)
	}
	m.monitor.Submitted(op)
}
