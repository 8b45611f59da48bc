package workload

import (
	"cmp"

	"weir/model/meta"
	"weir/sim/internal/excuse"
)

// A watch is an ordered consumer. In a cluster, its deliveries can be lost with a route, and the consumer itself with its leader. Client
// libraries then start a new watch. Without such a cause, a watch is held to the same rules as on a single server: package verdict checks
// each skipped number, and the watch must have every message at the end of the run.

// restartsWatch reports whether a watch that has missed something may end, and counts that excuse.
func (c *client) restartsWatch(w *Watch) bool {
	l := c.load
	if l.world.Machines() == 1 {
		return false
	}

	// The loss has happened after the last message that arrived in order, but its cause may have ended somewhat earlier.
	since := w.intactAt - max(recoveryMin, electionsToRecover*l.plan.ElectionMillis()*1_000_000)
	fault := cmp.Or(c.link.Disturbance(since), l.world.Disturbance(l.world.ServersSince(since), since))
	if fault == "" && l.hasKeptLeader(w.Stream, max(since, w.Call)) {
		return false
	}
	l.trace.CountExcuse(excuse.WatchRestarts)
	return true
}

// hasKeptLeader reports whether a stream of the plan has had the same leader since a time.
func (l *Workload) hasKeptLeader(stream int, since int64) bool {
	entry := l.entryOf(stream)
	if entry == nil {
		return false
	}
	service := l.world.Invariants.ServiceOf(entry.Group)
	return service.Leader >= 0 && service.ElectedAt < since
}

// entryOf returns a stream of the plan from the newest catalog of the running servers, or nil.
func (l *Workload) entryOf(stream int) *meta.Stream {
	catalog := l.world.Invariants.NewestCatalog()
	if catalog == nil {
		return nil
	}
	return catalog.Stream("$G", l.plan.Streams[stream].Name)
}
