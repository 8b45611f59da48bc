package world

import (
	"weir/node/monitor"
	"weir/sim/trace"
)

// FillDisks leaves no free space on any disk, until EmptyDisks. Another writer takes whatever is freed, up to that many bytes on each.
func (w *World) FillDisks(rival int64) {
	w.trace.Add(trace.Log, 0, uint64(rival), []byte("another writer fills the disks"))
	for _, m := range w.machines {
		if !m.filled {
			m.Disk.SetCapacity(max(m.Disk.Used(), 1))
		}
		m.filled = true
		m.Disk.SetRival(rival)
	}
}

// fitRestoredFiles keeps a filled disk from holding more than its capacity after a crash. The crash can restore files whose removal was
// not synced, and whose space the other writer has taken. No file system gives the same space to both, so the other writer loses it, and
// the disk is exactly full.
func (m *machine) fitRestoredFiles() {
	if m.filled && m.Disk.Used() > m.Disk.Capacity() {
		m.Disk.SetCapacity(m.Disk.Used())
	}
}

// EmptyDisks ends FillDisks.
func (w *World) EmptyDisks() {
	for _, m := range w.machines {
		m.filled = false
		m.Disk.SetRival(0)
		m.applyDiskFaults()
	}
}

// LimitDisk leaves so many bytes free on the disk of a server. Its new size outlasts restarts.
func (w *World) LimitDisk(server int, free int64) {
	m := w.machines[server]
	m.diskBytes = max(m.Disk.Used()+free, 1)
	m.Disk.SetCapacity(m.diskBytes)
}

// freeBytes implements engine.Cluster.FreeBytes. It is no call to the disk, so faults do not strike it.
func (m *machine) freeBytes() int64 {
	if m.Disk.Capacity() == 0 {
		return -1
	}
	return max(m.Disk.Capacity()-m.Disk.Used(), 0)
}

// CatalogLacksRoom reports whether a server waits for a snapshot of the catalog that did not fit on its disk.
func (w *World) CatalogLacksRoom() bool {
	for _, m := range w.machines {
		if !w.Responds(m.Index) {
			continue
		}
		cluster := (*monitored)(m).Snapshot(monitor.Want{}).Cluster
		if cluster != nil && cluster.Meta != nil && cluster.Meta.BehindKind == monitor.ProblemDiskFull {
			return true
		}
	}
	return false
}

// CutPower crashes all running servers, which start again at once.
func (w *World) CutPower() {
	for _, m := range w.machines {
		if m.Node != nil {
			strategy := m.tolerableLoss(m.strategy("cut power", m.Life()))
			m.countCrash(strategy)
			m.kill(strategy)
			m.restartAfter(1_000_000, 0)
		}
	}
}
