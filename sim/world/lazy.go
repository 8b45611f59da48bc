package world

import (
	"weir/disk/memfs"
	"weir/sim/sched"
)

// In lazy mode a server acknowledges what the operating system has taken, and syncs at an interval. A power loss takes the messages since the
// last sync from that server, and the others have to make good for them. Terms, votes and members are durable all the same.

// lazy says whether the present incarnation is in lazy mode: the configuration changes between starts.
func (m *machine) lazy() bool {
	return m.w.plan.Cluster.LazyMillis > 0 && m.w.key.Chance(750, "lazy", m.Life())
}

// syncLater has the log synced after a time, if the process is in lazy mode.
func (m *machine) syncLater(after int64) {
	if m.lazy() {
		m.pushLife(sched.Event{At: m.w.now + after, Kind: evSync})
	}
}

// syncLazily syncs the log as soon as nothing else is under way there.
func (m *machine) syncLazily() {
	const again = 1_000_000
	if m.workers[logWorker].busy() {
		m.syncLater(again)
		return
	}
	if m.Node.Storage() == nil {
		return // a server without JetStream
	}
	if err := m.Node.Storage().Sync(); err == nil {
		m.syncLater(m.w.plan.Cluster.LazyMillis * 1_000_000)
	}
}

// bearableLoss is what a crash does to the disk. In lazy mode the power may fail for one server at a time: what it loses has to be on the
// others again before the next one. Until then only the process ends.
func (m *machine) bearableLoss(strategy memfs.Strategy) memfs.Strategy {
	if m.w.plan.Cluster.LazyMillis > 0 && m.w.Invariants.Unsettled() != "" {
		m.w.trace.Note("not now: power loss")
		return memfs.KeepAll
	}
	return strategy
}
