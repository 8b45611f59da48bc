package world

import (
	"math"
	"slices"
	"strings"

	"weir/disk/checkpoint"
	"weir/disk/memfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/storage"
)

// compactsEarly is the planted fault of the world itself: the log hears of a checkpoint when it is ordered.
const compactsEarly = "compacts-early"

// orderedSave carries out compactsEarly.
func (m *machine) orderedSave(op *event.Op) {
	if m.w.plan.Plant != compactsEarly || op.Kind != event.Save {
		return
	}
	early := event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: op.Group, Compact: op.Save.Update.Index}}}
	m.submitted(&early)
	m.workers[logWorker].queue = append(m.workers[logWorker].queue, early)
}

// compacts checks a compaction mark on its way to the log: the log may give up only what a durable checkpoint has, or a power loss
// would take it. What counts is the checkpoint that the disk would have without everything that is not synced.
func (m *machine) compacts(write *wal.Write) {
	if write.Compact <= m.covered[write.Group] || m.Rotten || m.monitor.Forgot || len(m.active) > 0 {
		return // damaged, or about to be: then the owner has lost what the log was told of
	}
	dir := Dir + "/" + storage.GroupDir(write.Group) + "/checkpoint"
	state, err := checkpoint.Load(m.Disk.CrashUnder(dir, memfs.LoseAll, 0), dir, uint64(write.Group))
	if err != nil || state.Index < write.Compact {
		if m.Disk.Deceived(Dir + "/groups") {
			return // the disk said of a checkpoint that it is durable, and lost a write: the server can not know before it reads it
		}
		m.w.Invariants.Violate("compacted-before-durable", "node %d lets the log of group %d begin behind %d, its durable checkpoint is at %d (%v)",
			m.Index, write.Group, write.Compact, state.Index, err)
		return
	}
	m.checkSaved(write.Group, &state)
	m.covered.cover(write.Group, state.Index)
}

// coverage is up to which index durable checkpoints of groups were seen in one incarnation of a server.
type coverage map[wal.GroupID]uint64

func (c *coverage) cover(group wal.GroupID, index uint64) {
	if *c == nil {
		*c = coverage{}
	}
	(*c)[group] = index
}

// follow notes what an operation does to the checkpoint of a group. Marks of one that was dropped may still wait for a slow log: they
// take nothing away any more.
func (c *coverage) follow(op *event.Op) {
	switch {
	case op.Kind == event.Drop:
		c.cover(op.Group, math.MaxUint64)
	case (*c)[op.Group] == math.MaxUint64 && (op.Kind == event.Save || op.Kind == event.Install):
		delete(*c, op.Group)
	}
}

// checkpoints checks a file of a checkpoint that is about to become durable: the message blocks of its group must be durable
// already, or a power loss would leave a checkpoint of messages that do not exist. An installed snapshot brings blocks of its own:
// those that it replaces need not be durable.
func (m *machine) checkpoints(name string) {
	if slices.ContainsFunc(m.workers[storeWorker].batch, func(op event.Op) bool { return op.Kind == event.Install }) {
		return
	}
	group, file, found := strings.Cut(name, "/checkpoint/")
	if !found {
		return
	}
	fresh := func(name string) bool { return !slices.Contains(m.inherited, name) }
	if !slices.ContainsFunc(m.Disk.UnsyncedUnder(group+"/msgs/"), fresh) || m.Disk.Deceived(group) {
		return
	}
	m.w.Invariants.Violate("checkpoint-before-blocks", "node %d syncs %s of %s, and the message blocks there are not durable", m.Index, file, group)
}

// submitted checks a log operation that the server hands to the disk.
func (m *machine) submitted(op *event.Op) {
	for i := range op.Writes {
		m.compacts(&op.Writes[i])
	}
	m.monitor.Submitted(op)
}
