package world

import (
	"time"

	"weir/disk/memfs"
	"weir/node"
	"weir/node/event"
	"weir/sim/internal/invariant"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/spec/ident"
)

// Ordinary seeds exaggerate in order to find bugs: a closed connection may go unnoticed, a restart may drop unsafe_ack_before_sync, and a
// fault is held back if the cluster cannot bear it. A run whose figures must hold for a real cluster does none of that.

// AsInProduction gives the servers the sizes and timers of real ones. It must be called before Start.
func (w *World) AsInProduction() {
	w.production = true
	w.Configure(func(_ int, c *node.Config) { c.VolumeBytes = node.VolumeBytesAmple })
	w.UseProductionRouteTimers()
}

// UseProductionRouteTimers makes the servers notice a broken route when real ones do, from now on.
func (w *World) UseProductionRouteTimers() {
	if w.mesh != nil {
		w.mesh.UseProductionTimers()
	}
}

// Runs reports whether a server has a process, paused or not.
func (w *World) Runs(server int) bool { return w.machines[server].Node != nil }

// Expendable reports whether the other servers could make up for the loss of a server's disk now.
func (w *World) Expendable(server int) bool { return w.machines[server].monitor.Expendable() }

// SyncLogs makes durable what the running servers have written under unsafe_ack_before_sync.
func (w *World) SyncLogs() {
	for _, m := range w.machines {
		if m.Node != nil && m.lazy() {
			if err := m.Node.Storage().Sync(); err != nil {
				w.Invariants.Violate("sync-failed", "node %d: %v", m.Index, err)
			}
		}
	}
}

// Strike is like Inject, but the fault is in force when it returns. It must not be called during a step of a server.
func (w *World) Strike(f plan.Fault) {
	f.AtMillis = w.now / 1_000_000
	w.faults = append(w.faults, f)
	w.beginFault(len(w.faults) - 1)
	w.noteDisturbances()
}

// PowerOffSilently cuts the power of a running server for a time. It loses all that it has not synced, and closes no connection.
func (w *World) PowerOffSilently(server int, down time.Duration) {
	m := w.machines[server]
	m.silentUntil = w.now + int64(down)
	if w.mesh != nil {
		w.mesh.Vanished(server)
	}
	m.countCrash(memfs.LoseAll)
	m.kill(memfs.LoseAll)
	m.restartAfter(int64(down), 0)
	w.noteDisturbances()
}

// resetWhenBack is called when a client has sent something on a connection whose server is gone. If that machine has lost power, TCP repeats
// the packet until the machine is back and answers with a reset.
func (w *World) resetWhenBack(l *Link) {
	if !l.orphaned {
		return
	}
	l.orphaned = false
	wait := network.Retransmission(time.Duration(l.machine.silentUntil - w.now))
	w.queue.Push(sched.Event{At: w.now + int64(wait) + 2*w.latency(l, 1), Kind: evLost, Conn: uint64(l.ID)})
}

// Disconnect resets the connections of a server's clients.
func (w *World) Disconnect(server int) {
	for id, last := ident.Conn(1), w.nextID; id <= last; id++ {
		if l := w.links[id]; l != nil && l.Machine() == server && l.Alive() {
			w.Cut(l)
		}
	}
}

// BlockRoute silently drops all traffic between two servers, until the returned function is called.
func (w *World) BlockRoute(a, b int) (mend func()) {
	w.mesh.Cut(a, b, false)
	w.mesh.Cut(b, a, false)
	return func() {
		w.mesh.Mend(a, b, false)
		w.mesh.Mend(b, a, false)
	}
}

// CloseRoutes ends the routes of a server.
func (w *World) CloseRoutes(server int) { w.mesh.Reset(server) }

// DelayRoute adds a delay to both directions between two servers, in place of any earlier one.
func (w *World) DelayRoute(a, b int, delay time.Duration) {
	w.mesh.Line(a, b).Reshape(network.Shape{Delay: delay})
	w.mesh.Line(b, a).Reshape(network.Shape{Delay: delay})
}

// idleDelay returns how long the log waits before a piece of idle work, which continues an earlier one or not.
func (w *World) idleDelay(continues bool) int64 {
	const ofHost = int64(50 * time.Millisecond) // IdleAfter of node/host
	switch {
	case !w.production:
		return idleAfter
	case continues:
		return ofHost / 10
	default:
		return ofHost
	}
}

// lazyLog follows when a log with unsafe_ack_before_sync waits for its disk.
type lazyLog struct {
	// syncingUntil is when the last periodic sync ends. Appends wait for it.
	syncingUntil int64
	// markDue says that the log has been synced since its last idle work, which then has to sync the mark.
	markDue bool
	// votes has the last term and vote of each group.
	votes map[ident.Group][2]uint64
}

// cachedWrite is how long an append takes that is not synced, in nanoseconds.
const cachedWrite = 20_000

// syncs reports whether a batch is synced in spite of unsafe_ack_before_sync, because it changes a term, a vote, the members or the catalog.
func (l *lazyLog) syncs(batch []event.Op) (syncs bool) {
	if l.votes == nil {
		l.votes = map[ident.Group][2]uint64{}
	}
	for i := range batch {
		for k := range batch[i].Writes {
			w := &batch[i].Writes[k]
			group, vote := ident.Group(w.Group), [2]uint64{w.HardState.Term, w.HardState.Vote}
			if w.HasHardState && vote != l.votes[group] {
				l.votes[group], syncs = vote, true
			}
			syncs = syncs || w.Meta != nil || group == invariant.CatalogGroup && len(w.Entries) > 0
		}
	}
	return syncs
}

// lazyAppendTime returns how long the current batch of a log with unsafe_ack_before_sync takes, given the time of a sync.
func (m *machine) lazyAppendTime(sync int64) int64 {
	l, k := &m.lazyLog, &m.workers[logWorker]
	wait := max(l.syncingUntil-m.w.now, 0)
	if k.idling && l.markDue || l.syncs(k.batch) {
		l.markDue = !k.idling
		return wait + sync
	}
	return wait + cachedWrite
}

// firstSyncAfter returns when a server with unsafe_ack_before_sync first syncs after its start. Servers that have run for a while are
// anywhere in their intervals.
func (m *machine) firstSyncAfter() int64 {
	interval := m.w.plan.Cluster.LazyMillis * 1_000_000
	if m.w.production && m.boots == 1 && interval > 0 {
		return int64(m.w.key.Below(uint64(interval), "first sync", m.Life()))
	}
	return interval
}

// beginsLazySync lets a periodic sync take its time. It reports false when that time is over, and the sync is to take effect.
func (m *machine) beginsLazySync() bool {
	l, d := &m.lazyLog, &m.w.plan.Disk
	if l.syncingUntil != 0 {
		l.syncingUntil, l.markDue = 0, true
		return false
	}
	took := (d.SyncMinMicros+d.SyncMeanMicros)*1000 + m.diskDelay(logWorker)
	l.syncingUntil = m.w.now + took
	m.syncLater(took)
	return true
}
