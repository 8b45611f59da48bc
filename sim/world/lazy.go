package world

import (
	"weir/disk/memfs"
	"weir/sim/internal/sched"
)

// In lazy mode a server acknowledges writes before syncing them, and syncs at an interval. A power loss drops its entries since the last
// sync, which it must get back from the other servers. Terms, votes and membership are always synced.

// lazy reports whether the current incarnation is in lazy mode. In an ordinary seed, each start draws this again.
func (m *machine) lazy() bool {
	return m.w.plan.Cluster.LazyMillis > 0 && (m.w.production || m.w.key.Chance(750, "lazy", m.Life()))
}

// syncLater schedules a sync of the log in lazy mode.
func (m *machine) syncLater(after int64) {
	if m.lazy() {
		m.pushLife(sched.Event{At: m.w.now + after, Kind: evSync})
	}
}

// syncLazily syncs the log as soon as its worker is idle.
func (m *machine) syncLazily() {
	const again = 1_000_000
	if m.w.production && m.beginsLazySync() {
		return
	}
	if m.workers[logWorker].busy() && !m.w.production {
		m.syncLater(again)
		return
	}
	if m.Node.Storage() == nil {
		return // a server without JetStream
	}
	if err := m.Node.Storage().Sync(); err == nil {
		m.trials.promises.LogSynced()
		m.tryCut(afterLazySync)
		m.syncLater(m.w.plan.Cluster.LazyMillis * 1_000_000)
	}
}

// tolerableLoss returns the strategy for a crash. Lazy mode tolerates one power loss at a time, so a crash only kills the process until the
// cluster has converged again.
func (m *machine) tolerableLoss(strategy memfs.Strategy) memfs.Strategy {
	if m.w.plan.Cluster.LazyMillis > 0 && m.w.Invariants.Unconverged() != "" {
		m.w.trace.Note("not now: power loss")
		return memfs.KeepAll
	}
	return strategy
}
