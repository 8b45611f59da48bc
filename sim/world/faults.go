package world

import (
	"slices"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/replica"
	"weir/sim/internal/excuse"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/spec/ident"
)

// targets returns the targets of a fault: the machines in its mask, and the leader of the group that it names.
func (w *World) targets(f *plan.Fault) []*machine {
	mask := f.Nodes
	if f.Leads != 0 {
		if leader := w.Invariants.Leader(ident.Group(f.Leads)); leader >= 0 {
			mask |= 1 << leader
		}
	} else if mask == 0 {
		mask = 1
	}
	var all []*machine
	for i, m := range w.machines {
		if mask>>i&1 == 1 && !m.Gone && (!m.absent || f.Kind == plan.FaultJoin) {
			all = append(all, m)
		}
	}
	return all
}

// beginFault executes a fault of the plan.
func (w *World) beginFault(i int) {
	f := &w.faults[i]
	if plan.Triggered(f) || plan.AwaitsCall(f) {
		w.awaitTrigger(i)
		return
	}
	w.traceFault(trace.Fault, i)
	if !w.injected(i) {
		w.trace.Note(f.Kind + " " + f.Disk)
	}
	if f.Between() {
		w.countFault(f, watch.Several)
		for _, m := range w.targets(f) {
			m.countStates()
		}
		w.cutLinks(i)
		return
	}
	if f.Kind == plan.FaultRollout {
		w.rollOut(i)
		return
	}
	if f.Kind == plan.FaultSuspend {
		w.suspensions = append(w.suspensions, i)
		return
	}
	machines := w.targets(f)
	w.struck[i] = machines
	if f.Kind == plan.FaultBlind {
		if w.damageCatalogs(i, machines) {
			w.countFault(f, watch.Several)
			w.endLater(i)
		}
		return
	}
	ends := false
	for _, m := range machines {
		ends = m.beginFault(i) || ends
	}
	if ends {
		w.endLater(i)
	}
}

func (w *World) endLater(i int) {
	f := &w.faults[i]
	w.queue.Push(sched.Event{At: w.now + f.DurMillis*1_000_000, Kind: evFaultEnd, N: uint64(i)})
}

// faultsOfProcesses do nothing to a server that is down.
var faultsOfProcesses = []string{plan.FaultCrash, plan.FaultStop, plan.FaultRot, plan.FaultWipe, plan.FaultMemory, plan.FaultPause, plan.FaultSessions}

// beginFault executes a fault on one machine and reports whether it lasts.
func (m *machine) beginFault(i int) bool {
	f := &m.w.faults[i]
	if (f.Damages() || f.Kind == plan.FaultLeave) && m.w.mesh != nil && !m.w.plan.RunsOn && !m.monitor.Expendable() {
		m.w.trace.Note("not now: " + f.Kind)
		return false
	}

	// A crash may wait for disk work that never comes, so it is counted when it happens. Other faults do not count against a server that is down.
	strikesNow := f.Kind != plan.FaultCrash && m.Node != nil && (f.Kind != plan.FaultStop || !m.Paused)
	if strikesNow || f.Kind == plan.FaultJoin {
		m.w.countFault(f, m.Index)
		m.countStates()
	} else if !slices.Contains(faultsOfProcesses, f.Kind) {
		m.w.Watcher.Lurks(f, m.Index)
	}

	down := max(f.DurMillis, 1) * 1_000_000
	switch f.Kind {
	case plan.FaultCrash:
		if f.On == "save" || f.On == "append" {
			m.armed = append(m.armed, i)
		} else {
			m.crash(f)
		}
	case plan.FaultStop:
		if runs := m.Node != nil && !m.Paused; runs && f.Hold {
			m.leaveInStages(down)
		} else if runs {
			m.leave(down)
		}
	case plan.FaultRot:
		if m.Node != nil && f.On == "running" {
			m.rot(f)
			return true
		}
		if m.Node != nil {
			m.kill(memfs.KeepAll)
			m.rot(f)
			m.restartAfter(down, 0)
		}
	case plan.FaultWipe:
		if m.Node != nil {
			m.wipe()
			m.restartAfter(down, 0)
		}
	case plan.FaultLeave:
		m.retire()
	case plan.FaultInstall:
		m.install(f)
	case plan.FaultRelease:
		m.release()
	case plan.FaultStray, plan.FaultLie:
		m.Deceitful = true
		m.active = append(m.active, i)
		m.applyDiskFaults()
		return true
	case plan.FaultRestore:
		m.backup = m.Disk.Crash(memfs.KeepAll, 0)
		return true
	case plan.FaultMemory:
		m.spoil(f)
	case plan.FaultJoin:
		if m.absent {
			m.absent = false
			m.boot(0)
		}
	case plan.FaultError, plan.FaultNoSpace:
		m.active = append(m.active, i)
		m.applyDiskFaults()
		if f.Kind == plan.FaultError {
			m.beginDiskError(i)
		}
		return true
	case plan.FaultSlow:
		if f.Disk == plan.Hangs {
			m.hangDisk(f)
			return false
		}
		m.slow = max(f.N, 1)
		return true
	case plan.FaultClock:
		m.wallOffset += f.N * 1_000_000
	case plan.FaultReset:
		m.w.reset(int(f.N))
	case plan.FaultPause:
		m.pause(f)
		return true
	}
	return false
}

// noteDiskError decides whether the operator restarts the process after a fault. A server gets over errors of blocks and checkpoints by
// itself, and half of the time it has to.
func (m *machine) noteDiskError(i int, sparesLog bool) {
	m.unaided = nil
	cacheHasBlocks := m.aftermath(&m.w.faults[i])&memfs.Evicted == 0 // otherwise the server asks for a restart
	if !m.failed && sparesLog && cacheHasBlocks && m.w.key.Chance(500, "unaided", m.Life(), uint64(m.w.faults[i].AtMillis)) {
		m.unaided = m.Node
	}
	m.failed = true
}

// crash kills the process, if it is running, and schedules its restart.
func (m *machine) crash(f *plan.Fault) {
	if m.Node != nil {
		strategy := strategyNamed(f.Disk)
		// The invariants assume disks that remember. Without fsync, as in a blackout, only the clients can say what is lost.
		if f.On == plan.Beyond || m.w.plan.Plant == skipsFsync {
			m.w.Invariants.Waive(excuse.InvariantsAfterBlackout)
		} else {
			strategy = m.tolerableLoss(strategy)
		}
		m.countCrash(strategy)
		m.countStates()
		m.kill(strategy)
		m.restartAfter(max(f.DurMillis, 1)*1_000_000, f.Again)
	}
}

// countCrash counts a crash as a power failure, unless the disk keeps all that was written.
func (m *machine) countCrash(strategy memfs.Strategy) {
	if strategy == memfs.KeepAll {
		m.w.trace.CountFault(trace.Kill)
	} else {
		m.w.trace.CountFault(plan.FaultCrash)
	}
	m.w.Watcher.Strikes(&plan.Fault{Kind: plan.FaultCrash, Disk: strategy.String()}, m.Index)
}

// triggerCrash schedules a crash in the middle of the current batch, if one is waiting for this kind of work.
func (m *machine) triggerCrash(at int, took int64) {
	saves := slices.ContainsFunc(m.workers[at].batch, func(op event.Op) bool { return op.Kind == event.Save })
	for n, i := range m.armed {
		f := &m.w.faults[i]
		if f.On == "append" && at == 0 || f.On == "save" && saves {
			m.armed = slices.Delete(m.armed, n, n+1)
			m.pushLife(sched.Event{At: m.w.now + took/2, Kind: evFire, N: uint64(i)})
			return
		}
	}
}

// endFault ends a fault that lasts.
func (w *World) endFault(i int) {
	f := &w.faults[i]
	w.traceFault(trace.FaultEnd, i)
	if f.Between() {
		w.healLinks(i)
		return
	}
	if f.Kind == plan.FaultBlind {
		w.restoreCatalogs(i)
		return
	}
	for _, m := range w.struck[i] {
		m.endFault(i)
	}
}

func (m *machine) endFault(i int) {
	f := &m.w.faults[i]
	switch f.Kind {
	case plan.FaultLie:
		m.active = slices.DeleteFunc(m.active, func(n int) bool { return n == i })
		m.applyDiskFaults()
		m.crash(f)
	case plan.FaultError, plan.FaultNoSpace, plan.FaultStray:
		m.active = slices.DeleteFunc(m.active, func(n int) bool { return n == i })
		m.applyDiskFaults()
		if f.Kind == plan.FaultStray && f.On == "log" && m.Node != nil {
			m.kill(memfs.KeepAll)
			m.restartAfter(1_000_000, 0)
		}
		if len(m.active) == 0 && m.failed && m.Node != nil && m.Node != m.unaided {
			// A node stops serving after a failed sync of its log, so the operator restarts it.
			m.kill(memfs.KeepAll)
			m.restartAfter(20_000_000, 0)
		}
		m.failed = m.failed && len(m.active) > 0
	case plan.FaultRot:
		if m.Node != nil {
			m.kill(memfs.KeepAll)
			m.restartAfter(1_000_000, 0)
		}
	case plan.FaultRestore:
		m.restore()
	case plan.FaultSlow:
		m.slow = 1
	case plan.FaultPause, plan.FaultSuspend:
		m.resume()
	}
}

// resume continues a paused node. Timers fire first, then all held events arrive in a burst.
func (m *machine) resume() {
	m.Paused, m.resumedAt = false, m.w.now
	m.continueClock()
	held := m.held
	m.held = nil
	slices.SortStableFunc(held, func(a, b sched.Event) int { return rank(a.Kind) - rank(b.Kind) })
	for i := range held {
		m.w.handle(&held[i])
	}
}

func rank(kind uint8) int {
	if kind == evWake {
		return 0
	}
	return 1
}

// reset cuts the links of one client, or of all.
func (w *World) reset(client int) {
	for id := ident.Conn(1); id <= w.nextID; id++ {
		if l := w.links[id]; l != nil && l.clientOpen && (client < 0 || l.Client == client) {
			w.Cut(l)
		}
	}
}

// applyDiskFaults injects the active faults into the disk.
func (m *machine) applyDiskFaults() {
	m.Disk.Heal()
	if !m.filled {
		m.Disk.SetCapacity(m.diskBytes)
	}
	for _, i := range m.active {
		f := &m.w.faults[i]
		under := ""
		switch f.On {
		case "groups":
			under = Dir + "/groups"
		case "log":
			under = Dir + "/wal"
		}
		if plan.AwaitsCall(f) {
			continue // its one call has failed already
		}
		if f.Kind == plan.FaultLie {
			m.Disk.Inject(memfs.Fault{On: memfs.OpSync | memfs.OpSyncDir, Lie: true})
			continue
		}
		if f.Kind == plan.FaultStray {
			m.Disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: under, Times: int(f.N), Lose: f.Disk == "lost", Astray: f.Disk != "lost"})
			continue
		}
		if f.Kind == plan.FaultNoSpace && under != "" {
			m.Disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: under, Err: vfs.ErrNoSpace})
			continue
		}
		if f.Kind == plan.FaultNoSpace {
			m.Disk.SetCapacity(m.Disk.Used() + f.N)
			continue
		}
		m.Disk.Inject(memfs.Fault{On: failingCalls[f.Disk], Under: under, Times: int(f.N), Err: m.diskError(f), Aftermath: m.aftermath(f)})
		m.Unreadable = m.Unreadable || f.Disk == "read"
	}
}

func strategyNamed(name string) memfs.Strategy {
	for _, s := range memfs.Strategies() {
		if s.String() == name {
			return s
		}
	}
	return memfs.KeepAll
}

// spoil corrupts the in-memory state of the catalog or of a stream.
func (m *machine) spoil(f *plan.Fault) {
	if m.Node == nil {
		return
	}
	if f.On != "stream" {
		if c := m.monitor.Catalog(); c != nil {
			c.Spoil()
			m.monitor.SpoiledCatalog()
		}
		return
	}
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if s, ok := r.Machine().(*stream.Machine); ok && group == ident.Group(f.N) && len(r.Members()) > 2 && r.Broken() == nil {
			s.Spoil()
			m.monitor.SpoiledStream(group)
		}
	})
}
