package world

import (
	"cmp"
	"slices"

	"weir/sim/internal/excuse"
)

// The world records when a fault has last touched each server and each route, so that a checker can excuse a single request instead of a
// whole run. Only what the world has injected begins a disturbance. A server that stalls, or closes a route, for reasons of its own is not
// disturbed.

const (
	// lookEvery is the time in nanoseconds between two looks at the servers and routes. No fault is shorter, except those that leave a trace
	// for the next look.
	lookEvery = 1_000_000
	// diskAftermath is how long a process may still refuse work after its disk has failed or was full. It waits for five seconds before it
	// trusts new space, and repeats a checkpoint in its next sweep, after up to ten.
	diskAftermath = 12_000_000_000
)

// disturbance is the latest fault of a server or route, and the time until which it has lasted.
type disturbance struct {
	cause excuse.Name
	until int64
}

func (d *disturbance) note(cause excuse.Name, until int64) {
	if until >= d.until {
		*d = disturbance{cause, until}
	}
}

// since returns the cause if the disturbance has lasted until a time or longer.
func (d *disturbance) since(at int64) excuse.Name {
	if d.until < at {
		return ""
	}
	return d.cause
}

// serverHistory holds the disturbances of a machine.
type serverHistory struct {
	process, disk disturbance
	obstacles     obstacles
	isolation     isolation
	// ready is the latest incarnation that was seen to have recovered its streams.
	ready uint32
	// diskFailed is set once its disk has failed or was full.
	diskFailed bool
	// presentAt is when the machine was last seen to belong to the cluster, or 0.
	presentAt int64
}

// routeHistory holds the disturbances of the route between two machines.
type routeHistory struct {
	broken, lossy disturbance
	// blocked leaves out the faults that frames get through in good time.
	blocked disturbance
	// reconnecting is set from a fault until both ends have a session again.
	reconnecting bool
}

// disturbances is the record of all machines.
type disturbances struct {
	lookedAt int64
	servers  []serverHistory
	routes   []routeHistory // by lower*machines+higher
	// clockWasWrong is set once the wall clock of any machine has differed from true time.
	clockWasWrong bool
	// clockAhead is the most that any wall clock has been ahead of true time.
	clockAhead int64
	// leafSilentAt is when a line of a leaf connection was last seen to be silent, or 0.
	leafSilentAt int64
	// storageLimited is set once any server has had a limit on its storage.
	storageLimited bool
}

func newDisturbances(machines int) disturbances {
	return disturbances{servers: make([]serverHistory, machines), routes: make([]routeHistory, machines*machines)}
}

// noteDisturbances brings the record up to date.
func (w *World) noteDisturbances() {
	d := &w.disturbances
	for i, m := range w.machines {
		m.noteProcess(&d.servers[i])
		m.noteDisk(&d.servers[i])
		m.noteObstacles(&d.servers[i])
		m.noteAlone(&d.servers[i].isolation)
		d.clockAhead = max(d.clockAhead, m.wallOffset)
		d.clockWasWrong = d.clockWasWrong || m.wallOffset != 0
		for k := range i {
			w.noteRoute(k, i)
		}
	}
	d.lookedAt = w.now
}

func (m *machine) noteProcess(h *serverHistory) {
	if !m.absent {
		h.presentAt = m.w.now
	}
	if m.Paused {
		h.process.note(excuse.ServerPaused, m.w.now)
	}

	// The first start of a server is no fault, unless the plan has delayed it.
	joinedLate := m.Index >= m.w.plan.Nodes || m.w.plan.Cluster.AloneMillis > 0
	recovering := (m.Gen > 1 || m.Index > 0 && joinedLate) && h.ready != m.Gen
	if recovering || m.absent || m.leaveUntil > 0 {
		h.process.note(excuse.ServerDown, m.w.now)
	}
	if recovering && m.Node != nil && m.Node.Engine().Ready() {
		h.ready = m.Gen
	}
}

func (m *machine) noteDisk(h *serverHistory) {
	d, now := &h.disk, m.w.now
	if m.Node == nil {
		d.until = min(d.until, now) // the next process begins afresh
	}

	slowedDown := slices.ContainsFunc(m.slowdowns, func(s Slowdown) bool { return s.From <= now && now < s.Until })
	stillWaiting := slices.ContainsFunc(m.workers[:], func(k worker) bool { return k.slow })
	switch {
	case len(m.active) > 0 || m.failed || m.Disk.Capacity() > 0:
		d.note(excuse.DiskFault, now+diskAftermath)
		h.diskFailed = true
	case m.slow > 1 || slowedDown || stillWaiting:
		d.note(excuse.SlowDisk, now)
	case m.w.mesh != nil && (m.Rotten || m.monitor.Spoiled != 0):
		// A server can meet corrupt data at any later time. World.Damaged is more exact for a single server.
		d.note(excuse.CorruptData, now)
	}
}

func (w *World) noteRoute(a, b int) {
	h := &w.disturbances.routes[a*len(w.machines)+b]
	impairedUntil, lossyUntil := w.mesh.FaultsUntil(a, b)
	if lossyUntil > 0 {
		h.lossy.note(excuse.PacketLoss, lossyUntil)
	}

	endIsDown := w.machines[a].Node == nil && w.machines[a].Gen > 0 || w.machines[b].Node == nil && w.machines[b].Gen > 0
	impaired := impairedUntil > 0 && impairedUntil >= w.disturbances.lookedAt
	if until := w.mesh.BlockedUntil(a, b); until > 0 {
		h.blocked.note(excuse.RouteFault, until)
	}
	if w.mesh.LosesHeavily(a, b) {
		h.blocked.note(excuse.PacketLoss, w.now)
	}
	if endIsDown || h.reconnecting {
		h.blocked.note(excuse.RouteFault, w.now)
	}
	if impaired || endIsDown || h.reconnecting {
		h.broken.note(excuse.RouteFault, w.now)
		h.reconnecting = !w.mesh.Connected(a, b)
	}
}

// ServersSince returns the set of the machines that have belonged to the cluster at or after a time. It leaves out the spares that have not
// joined yet, and the servers that had left for good before. Bit i of a set stands for machine i.
func (w *World) ServersSince(at int64) (servers uint64) {
	for i, m := range w.machines {
		if !m.absent || w.disturbances.servers[i].presentAt >= max(at, 1) {
			servers |= 1 << i
		}
	}
	return servers
}

// Disconnection returns a fault that has kept a set of servers from passing messages to each other, at or after a time, or "".
func (w *World) Disconnection(servers uint64, since int64) excuse.Name {
	return w.firstCause(servers,
		func(h *serverHistory) excuse.Name { return h.process.since(since) },
		func(h *routeHistory) excuse.Name { return h.broken.since(since) })
}

// Disturbance is like Disconnection, but also returns faults of the disks, and losses of Raft's messages.
func (w *World) Disturbance(servers uint64, since int64) excuse.Name {
	return w.firstCause(w.withClocks(servers, since),
		func(h *serverHistory) excuse.Name { return cmp.Or(h.process.since(since), h.disk.since(since)) },
		func(h *routeHistory) excuse.Name { return cmp.Or(h.broken.since(since), h.lossy.since(since)) })
}

// firstCause asks for a cause at each server of a set, and then at each route between them.
func (w *World) firstCause(servers uint64, ofServer func(*serverHistory) excuse.Name, ofRoute func(*routeHistory) excuse.Name) (cause excuse.Name) {
	d := &w.disturbances
	if d.lookedAt < w.now {
		w.noteDisturbances()
	}

	for i := range d.servers {
		if servers>>i&1 == 1 {
			cause = cmp.Or(cause, ofServer(&d.servers[i]))
		}
	}
	for i := range d.servers {
		for k := range i {
			if (servers>>i)&(servers>>k)&1 == 1 {
				cause = cmp.Or(cause, ofRoute(&d.routes[k*len(d.servers)+i]))
			}
		}
	}
	return cause
}

// Disturbance returns a fault that has touched the link itself at or after a time, or "".
func (l *Link) Disturbance(since int64) excuse.Name {
	switch {
	case l.gen != l.machine.Gen || l.machine.Node == nil:
		return excuse.ServerDown
	case l.cut || l.up != nil || l.SlowSince(since):
		return excuse.ConnectionFault
	default:
		return ""
	}
}
