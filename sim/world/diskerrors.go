package world

import (
	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/sim/internal/plan"
)

// A plan says which calls of a disk fail, and when. This file draws the rest for each fault: the error, and what a failed writeback leaves
// in the page cache.

// failingCalls has the calls that plan.FaultError fails, by its field Disk.
var failingCalls = map[string]memfs.OpKind{
	"write": memfs.OpWrite | memfs.OpTruncate,
	"sync":  memfs.OpSync | memfs.OpSyncDir,
	"read":  memfs.OpRead,
	"open":  memfs.OpOpen | memfs.OpCreate | memfs.OpRename | memfs.OpRemove | memfs.OpList | memfs.OpSyncDir,
}

// diskError returns the error of the calls that a plan.FaultError fails.
func (m *machine) diskError(f *plan.Fault) error {
	switch {
	case f.Disk == "open":
		return vfs.ErrExhausted
	case f.Disk == "sync" && m.w.key.Chance(300, "thin volume", uint64(f.AtMillis)):
		return vfs.ErrNoSpace
	default:
		return vfs.ErrIO
	}
}

// aftermath returns what a writeback leaves behind that a plan.FaultError fails.
func (m *machine) aftermath(f *plan.Fault) memfs.Aftermath {
	if f.Disk != "sync" && !plan.AwaitsCall(f) {
		return 0
	}
	a := memfs.DrawAftermath(m.w.key.Draw("aftermath", uint64(m.Index), uint64(f.AtMillis)))
	if f.On == "groups" {
		return a
	}

	a &^= memfs.Pinned // the log relies on eviction for the space behind its end
	if m.w.plan.Cluster.LazyMillis > 0 {
		a &^= memfs.Evicted | memfs.EvictedAtKill // that would be a power loss, which unsafe_ack_before_sync tolerates only at some times
	}
	return a
}

// beginDiskError follows the injection of a plan.FaultError.
func (m *machine) beginDiskError(i int) {
	f := &m.w.faults[i]
	if f.Disk == "read" || f.Disk == "open" {
		return // the server has to get over these by itself
	}
	m.noteDiskError(i, f.On == "groups")

	// Blocks wait long for their sync, so the kernel often meets the failure first.
	if f.Disk == "sync" && m.w.key.Chance(700, "writeback", uint64(f.AtMillis)) {
		m.Disk.FailWriteback(Dir+"/groups", m.aftermath(f), m.diskError(f))
	}
}
