// Package world simulates the environment of servers: virtual time, machines with faulty disks and clocks, client connections, and the
// network of a cluster (package network).
//
// It runs the same node.New as production on simulated implementations of the node's interfaces, and injects the faults of a plan. A run is
// a pure function of its plan: there are no goroutines or real clocks, and every random draw is keyed by its content. Clients are in
// package workload; checks are in packages invariant and verdict.
package world

import (
	"slices"

	"weir/disk/memfs"
	"weir/node"
	"weir/node/event"
	"weir/sim/internal/invariant"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/internal/recorder"
	"weir/sim/internal/sched"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/spec/buggify"
	"weir/spec/ident"
)

// Epoch is the wall clock at virtual time 0, in unix nanoseconds: 2026-01-01T00:00:00Z.
const Epoch int64 = 1_767_225_600 * 1_000_000_000

// The kinds of events.
const (
	evOpened uint8 = iota + 1
	evToNode
	evHangup
	evClosed
	evToClient
	evLost
	evWake
	evDisk
	evTimer
	evFault
	evFaultEnd
	evRestart
	evLeave
	evFire
	evIdle
	evReaders
	evFlap
	evSync
	evUpgrade
	evRollout
	evLine
	evFlushed
	evSuspend
	evYield
	evTriggered
)

// Clients is the other end of the connections.
type Clients interface {
	// Receive brings bytes to the client's end of a link. They are valid during the call.
	Receive(link *Link, data []byte)
	// Lost reports that a link can no longer be used.
	Lost(link *Link)
	// Timer reports that the time asked for by World.After has come.
	Timer(owner, token uint64)
}

// EventsPerInstantMax is how many events may pass without any progress of virtual time; more is a livelock.
const EventsPerInstantMax = 200_000

// EventsMax bounds the events of a run. Exceeding it is reported as a livelock.
const EventsMax = 5_000_000

// Livelock is the panic of a run that makes no progress in time, or too little.
type Livelock struct {
	// At is the virtual time at which it stands.
	At int64
}

// Error describes the livelock.
func (l Livelock) Error() string { return "virtual time does not advance" }

// World is one run.
type World struct {
	// Recorders make the histories of scenarios, in this world and on its sites.
	Recorders recorder.Run

	plan  *plan.Plan
	key   keyed.Key
	trace *trace.Trace
	queue *sched.Queue
	now   int64

	events int // so far

	rareCounter *uint64 // see CutAfterRareConditions

	site  *SiteConfig // nil unless the world is one of Sites
	edges []*machine  // the servers of other sites that dial this one

	clients Clients
	links   map[ident.Conn]*Link
	nextID  ident.Conn

	lines       *network.Lines
	clientLines map[int]clientLines
	readDelay   func(client int, at int64) int64 // see DelayReads

	machines []*machine
	mesh     *network.Mesh        // nil for a single server
	servers  map[ident.Server]int // machine index of every identity seen so far
	struck   map[int][]*machine   // targets, by fault number
	cuts     map[int]*cutState    // faults between servers that are in progress, by number
	crashes  int
	healed   bool

	production bool // see AsInProduction
	skipTrials bool // see SkipTrialCuts

	faults      []plan.Fault // by number: those of the plan, then those of Inject
	suspensions []int        // faults that wait for a busy leader, by number
	awaiting    []int        // faults that wait for their trigger, by number

	disturbances disturbances
	problemsAt   int64 // when checkProblems last ran

	damagedCatalogs map[int][]catalogDamage // damaged catalogs, by fault number

	configure []func(server int, c *node.Config) // see Configure
	// misused holds the arguments of ExpectViolations.
	misused []string
	// explainers holds the arguments of ExplainViolations.
	explainers []func(server int, line string) bool
	// fillsSessions is set by ExpectFullSessions.
	fillsSessions bool
	// listFallbacks has the results of ListFallback.
	listFallbacks map[string]string
	takeClaims    func(server int, request event.Claims) // see OnClaims

	// Invariants checks the servers from the inside.
	Invariants *invariant.Checker
	// Watcher looks at the run from inside.
	Watcher watch.Watcher
	// WatchSites, unless nil, is called for each new set of Sites.
	WatchSites func() SiteWatcher
}

// New returns the world of a plan, with no node started yet.
func New(p *plan.Plan, tr *trace.Trace) *World {
	modes := map[string]sched.Mode{"fifo": sched.FIFO, "random": sched.Random, "priorities": sched.Priorities}
	key := keyed.Key(p.Seed)
	w := &World{
		plan: p, key: key, trace: tr, queue: sched.New(modes[p.Tie], key),
		links: map[ident.Conn]*Link{}, servers: map[ident.Server]int{}, damagedCatalogs: map[int][]catalogDamage{},
		struck: map[int][]*machine{}, cuts: map[int]*cutState{}, Watcher: watch.Nobody{}, faults: slices.Clip(p.Faults),
	}
	w.lines, w.clientLines = network.NewLines((*peers)(w), evLine), map[int]clientLines{}
	w.Invariants = invariant.New(p, tr, w)
	w.disturbances = newDisturbances(p.Machines())
	w.machines = make([]*machine, p.Machines())
	for i := range w.machines {
		w.machines[i] = newMachine(w, i)
		w.machines[i].buggify = buggify.New(p.Seed, p.Buggify...).ForServer(uint64(i))
		w.machines[i].absent = i >= max(p.Nodes, 1)
	}
	if len(w.machines) > 1 {
		w.mesh = network.New(w.meshConfig(), key, (*peers)(w))
	}
	for i := range p.Faults {
		w.queue.Push(sched.Event{At: p.Faults[i].AtMillis * 1_000_000, Kind: evFault, N: uint64(i)})
	}
	return w
}

// Start boots the servers, one after the other, and reports later events to clients.
func (w *World) Start(clients Clients) {
	w.clients = clients
	w.machines[0].boot(0)
	alone := w.plan.Cluster.AloneMillis * 1_000_000
	for i, m := range w.machines[1:] {
		if !m.absent {
			m.absent = alone > 0
			m.restartAfter(alone+w.key.Exp(50_000_000, "first start", uint64(i)), 0)
		}
	}
}

// Now is the virtual time in nanoseconds.
func (w *World) Now() int64 { return w.now }

// Key is the key of the run's draws.
func (w *World) Key() keyed.Key { return w.key }

// Machines is the number of machines, those included that have not joined yet.
func (w *World) Machines() int { return len(w.machines) }

// Up returns the number of running nodes.
func (w *World) Up() int {
	n := 0
	for _, m := range w.machines {
		if m.Node != nil {
			n++
		}
	}
	return n
}

// Refused returns the error of a server that permanently fails to start, or nil.
func (w *World) Refused() error {
	for _, m := range w.machines {
		if m.refused != nil {
			return m.refused
		}
	}
	return nil
}

// Rotten reports whether the disk of a single server has been corrupted, in which case the server may refuse to serve.
func (w *World) Rotten() bool { return len(w.machines) == 1 && w.machines[0].Rotten }

// Crashes returns how many server processes have crashed so far, or were stopped while their disk was failing.
func (w *World) Crashes() int { return w.crashes }

// Heal cancels the plan's faults that wait for disk work or for a trigger, and ends random network faults and local buggify sites.
func (w *World) Heal() {
	w.healed = true
	w.awaiting = nil
	for _, m := range w.machines {
		m.armed = slices.DeleteFunc(m.armed, func(fault int) bool { return !w.injected(fault) })
		m.buggify.Stop()
	}
	if w.mesh != nil {
		w.mesh.Calm()
	}
}

// Retire permanently stops the servers in a bit mask, as far as the cluster must tolerate their loss.
func (w *World) Retire(nodes uint64) {
	for i, m := range w.machines {
		// With few routes, the others can found the catalog alone. Streams that need this server could then never be created.
		if nodes>>i&1 == 1 && m.monitor.Expendable() && m.monitor.Joined() {
			m.retire()
		}
	}
}

// Gone returns the names of the servers that have left permanently.
func (w *World) Gone() []string {
	var names []string
	for _, m := range w.machines {
		if m.Gone {
			names = append(names, m.Name)
		}
	}
	return names
}

// Boots is how often nodes have been started.
func (w *World) Boots() int {
	n := 0
	for _, m := range w.machines {
		n += m.boots
	}
	return n
}

// StartedAt returns when the latest process of a server started.
func (w *World) StartedAt(server int) int64 { return w.machines[server].bootAt }

// LastRestart returns when a single server last started again, or 0 if it has not or is part of a cluster.
func (w *World) LastRestart() int64 {
	if len(w.machines) > 1 {
		return 0
	}
	return w.machines[0].bootAt
}

// After asks for Clients.Timer at a virtual time, now at the earliest.
func (w *World) After(at int64, owner, token uint64) {
	w.queue.Push(sched.Event{At: max(at, w.now), Kind: evTimer, Conn: owner, N: token})
}

// RunUntil processes events until done returns true or virtual time reaches limit. It reports whether done returned true.
func (w *World) RunUntil(limit int64, done func() bool) bool {
	count := 0
	for {
		if done() {
			return true
		}
		if w.queue.Len() == 0 || w.queue.Next() > limit {
			w.now = max(w.now, limit)
			w.trace.Time = w.now
			return false
		}
		e, _ := w.queue.Pop()
		if e.At > w.now {
			w.now, w.trace.Time, count = e.At, e.At, 0
		}
		count++
		w.events++
		if count > EventsPerInstantMax || w.events > EventsMax {
			panic(Livelock{At: w.now})
		}
		w.handle(&e)
		if e.Kind == evFault || w.now >= w.disturbances.lookedAt+lookEvery {
			w.noteDisturbances()
		}
		if w.now >= w.problemsAt+problemsEvery {
			w.checkProblems()
		}
		w.Invariants.CheckElections()
	}
}

func (w *World) handle(e *sched.Event) {
	m := w.machines[e.Node]
	switch e.Kind {
	case evOpened, evToNode, evHangup, evClosed, evFlushed, evWake, evDisk, evIdle, evReaders, evSync, evUpgrade, evYield:
		if e.Gen != m.Gen || m.Node == nil {
			return
		}
		if m.Paused {
			m.held = append(m.held, *e)
			return
		}
		m.handle(e)
	case network.Opened, network.Broken, network.Deliver, network.Suspect:
		if m.Paused {
			m.held = append(m.held, *e)
			return
		}
		w.mesh.Handle(e)
	case network.Connect, network.Transmit:
		w.mesh.Handle(e)
	case evLine:
		w.lines.Handle(e)
	case evToClient, evLost:
		w.toClient(e)
	case evTimer:
		w.clients.Timer(e.Conn, e.N)
	case evFault:
		w.beginFault(int(e.N))
	case evRollout:
		w.rollOut(int(e.N))
	case evFlap:
		w.flap(int(e.N))
	case evFire:
		if e.Gen == m.Gen && (!w.healed || w.injected(int(e.N))) {
			m.crashAimed = true
			m.crash(&w.faults[e.N])
			m.crashAimed = false
		}
	case evTriggered:
		m.strikeTriggered(int(e.N))
	case evSuspend:
		if e.Gen == m.Gen {
			m.suspend(int(e.N))
		}
	case evLeave:
		if e.Gen == m.Gen && m.Node != nil {
			m.pollShutdown(e)
		}
	case evFaultEnd:
		w.endFault(int(e.N))
	case evRestart:
		if m.Node == nil && m.refused == nil && !m.Gone && w.now >= m.offUntil {
			m.absent = false
			m.boot(e.N)
		}
	}
}

// handle brings an event to the node.
func (m *machine) handle(e *sched.Event) {
	switch e.Kind {
	case evOpened:
		m.open(e)
	case evToNode:
		m.feed(e)
	case evHangup, evClosed:
		m.close(e)
	case evFlushed:
		m.step(event.Input{Kind: event.Flushed, Conn: ident.Conn(e.Conn), N: int(e.N)})
	case evWake:
		if e.N == m.wakes {
			m.wakeAt = 0
			m.w.trace.Add(trace.Woke, uint64(m.mono()), 0, nil)
			m.step(event.Input{Kind: event.Woke})
		}
	case evYield:
		m.rejoin()
	case evDisk:
		m.diskEnd(int(e.Conn))
	case evIdle:
		m.idle(e.N)
	case evReaders:
		m.step()
	case evSync:
		m.syncLazily()
	case evUpgrade:
		m.upgradeRefused()
	}
}

// RecordHealth implements invariant.Env.
func (w *World) RecordHealth(health *invariant.HealthHistory) {
	health.Now = w.now
	for i, m := range w.machines {
		life := uint64(m.Gen)
		if m.Node == nil || m.Paused || m.slow > 1 || m.workers[logWorker].slow || len(m.active) > 0 || m.failed || m.leaveUntil > 0 {
			life = 0
		}
		health.Server(i, life)
		for k := range i {
			session, whole := w.mesh.Whole(k, i)
			health.Link(k, i, session, whole)
		}
	}
}

// Disk returns the current disk of a machine. Files created on it before Start are there when the server first starts.
func (w *World) Disk(node int) *memfs.FS { return w.machines[node].Disk }
