package world

import (
	"hash/crc32"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/memfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/ident"
)

// Wrong data on a disk shows only if the server restarts before later writes replace it. The checks in this file read the disk as a
// restart would, right after the operations that discard data.

// honestDisk reports whether no fault can explain a difference between what the server wrote and what its disk holds.
func (m *machine) honestDisk() bool {
	return !m.Rotten && !m.failed && len(m.w.damagedCatalogs) == 0 && !m.Disk.Deceived(Dir)
}

// Every check of the log reads all of it. With tiny segments and many streams, each append frees a segment and a run would take minutes, so
// after the first logChecksAll of a machine only one in logChecksEvery is made.
const (
	logChecksAll   = 500
	logChecksEvery = 50
)

// checkLog checks that the log is still complete, if a segment has been removed or recycled since the last call.
func (m *machine) checkLog() {
	if !m.segmentFreed {
		return
	}
	m.segmentFreed = false
	if m.logChecks++; m.logChecks > logChecksAll && m.logChecks%logChecksEvery != 0 {
		return
	}
	found, err := m.ScanLog(m.imageOf(Dir+"/wal", memfs.KeepAll))
	if err == nil && !m.Deceitful {
		err = m.trials.promises.CheckLog(found.Groups) // the segment's entries may have been copied
	}
	if (err != nil || len(found.Damaged) > 0) && m.honestDisk() {
		m.w.Invariants.Violate("log-unrecoverable", "node %d has freed a segment, and recovery would now find %+v (%v)", m.Index, found.Damaged, err)
	}
}

// checkLogged checks that the log knows a group that is about to get files. A start would otherwise take them for the remains of a lost log.
func (m *machine) checkLogged(group ident.Group) {
	found, err := m.ScanLog(m.imageOf(Dir+"/wal", memfs.KeepAll))
	logged := slices.ContainsFunc(found.Groups, func(g wal.Group) bool { return g.ID == group })
	if err == nil && !logged && m.honestDisk() {
		m.w.Invariants.Violate("files-before-log", "node %d installs a snapshot of group %d, which its log does not know yet", m.Index, group)
	}
}

// checkSaved compares a durable checkpoint with the update that it was saved from.
func (m *machine) checkSaved(group ident.Group, state *checkpoint.State) {
	saved := m.saved[group]
	if saved.index != state.Index {
		return
	}
	for _, section := range state.Sections {
		sum, put := saved.put[section.ID]
		if (put && sum != crc32.ChecksumIEEE(section.Data) || slices.Contains(saved.deleted, section.ID)) && m.honestDisk() {
			m.w.Invariants.Violate("checkpoint-differs", "node %d: section %x of group %d at index %d is not what was saved", m.Index, section.ID, group, state.Index)
		}
	}
}

// savedUpdate summarizes the last update of a group's checkpoint.
type savedUpdate struct {
	index   uint64
	put     map[uint64]uint32 // checksums by section
	deleted []uint64
}

// recordSave remembers what a finished operation has done to the checkpoint of its group.
func (m *machine) recordSave(op *event.Op) {
	switch op.Kind {
	case event.Save:
		u := &op.Save.Update
		saved := savedUpdate{u.Index, map[uint64]uint32{}, slices.Clone(u.Delete)}
		for _, section := range u.Put {
			saved.put[section.ID] = crc32.ChecksumIEEE(section.Data)
		}
		m.saved[op.Group] = saved
	case event.Install, event.Drop:
		delete(m.saved, op.Group)
	}
}
