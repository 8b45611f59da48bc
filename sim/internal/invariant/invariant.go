// Package invariant checks simulated servers from the inside.
//
// Package world reports to a machine's Monitor what the server writes, syncs, sends and applies. From that the Checker keeps its own
// record of every log and verifies Raft's safety properties, durability before acknowledgement, equality of replicas, agreement with
// the catalog and with the oracle, and the time to elect a leader. The same record tells the world which destructive faults the
// cluster has to tolerate at a given moment. The package never changes a server. What clients observe is judged by package verdict.
package invariant

import (
	"fmt"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/effect"
	"weir/node"
	"weir/node/event"
	"weir/node/storage"
	"weir/sim/internal/excuse"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/spec/ident"
)

// Dir is the data directory on the simulated disks.
const Dir = "data"

// CatalogGroup is the Raft group of the catalog.
const CatalogGroup = 1

// Env is the simulation as the checker sees it.
type Env interface {
	// Now returns the virtual time in nanoseconds.
	Now() int64
	// RecordHealth records which machines and links are free of faults now.
	RecordHealth(*HealthHistory)
}

// Machine is the state of a simulated computer that the checks depend on. The world updates it; the checker only reads it.
type Machine struct {
	// Index is the position among the machines, and Name the configured server name.
	Index int
	Name  string
	// ID is the identity of the server on the current disk.
	ID ident.Server
	// Node is the running server, or nil while it is down.
	Node *node.Node
	// Gen numbers the incarnation. It increases at every start and every exit.
	Gen uint32
	// Clock is the machine's own, possibly wrong, clock.
	Clock node.Clock
	// Disk is the current disk, and Wipes the number of times it has been replaced.
	Disk  *memfs.FS
	Wipes uint64
	// Encryption is the configured encryption at rest.
	Encryption storage.Encryption
	// Paused is set while the process is suspended, Gone once it will never run again, and Rotten once stored data has been damaged.
	Paused, Gone, Rotten bool
	// Standalone is set once the configuration no longer has a cluster.
	Standalone bool
	// Binary is what the current incarnation runs: plan.BinaryNew, BinaryHeld or BinaryOld.
	Binary string
	// Deceitful is set once the disk has begun to lose writes or to lie about syncs.
	Deceitful bool
	// Unreadable is set once a fault has kept the server from reading data that is there, or that comes back when the fault ends.
	Unreadable bool
}

// Life identifies the current incarnation among those of all machines.
func (m *Machine) Life() uint64 { return uint64(m.Index)<<32 | uint64(m.Gen) }

// Decrypted returns a read-only view of the machine's disk, or of an image of it, with the contents that the server sees.
func (m *Machine) Decrypted(disk vfs.FS) (vfs.FS, error) {
	if m.Encryption.Key == "" {
		return disk, nil
	}
	return storage.View(disk, Dir, m.Encryption)
}

// ScanLog reads the log on the machine's disk, or on an image of it.
func (m *Machine) ScanLog(disk vfs.FS) (wal.Recovered, error) {
	files, err := m.Decrypted(disk)
	if err != nil {
		return wal.Recovered{}, err
	}
	return wal.Scan(files, Dir+"/wal", nil)
}

// Violation is a broken invariant.
type Violation struct {
	// Class names the invariant, and Detail describes the case.
	Class, Detail string
	// At is the virtual time in nanoseconds.
	At int64
}

// Checker checks the invariants of one run.
type Checker struct {
	// OnStored, unless nil, is called whenever a replica stores a message. It must not keep the effect.
	OnStored func(ident.Group, *effect.Effect)
	// OnRemoved is the same for the messages that a replica removes.
	OnRemoved func(ident.Group, *effect.Effect)
	// OnHandoff is the same for the deliveries that a replica records before they are sent.
	OnHandoff func(ident.Group, *effect.Effect)
	// Commits, unless nil, makes the checker compare confirmations with commits. It must be set before the servers start.
	Commits *Commits

	world Env
	plan  *plan.Plan
	trace *trace.Trace

	machines []*Monitor
	servers  map[ident.Server]int    // machine index of every identity seen so far
	disks    map[ident.Server]uint64 // Machine.Wipes of every identity seen so far

	ledgers      ledgers
	raft         raftState
	forwarded    map[forwardedRead][]readStart // oldest first
	digests      digests
	shadows      map[ident.Group]*followed
	incarnations incarnations
	decisions    decisions
	elections    elections
	versions     versions
	rescued      []ident.Group // see Rescuing
	founding     founding
	erasures     erasures
	queuedMarks  queuedMarks
	queues       []string               // see WasQueue
	stamps       map[stamp]bool         // see WasStored
	counted      map[ident.Group]uint64 // the last entry of each stream that the tally has

	groups         map[string]ident.Group // by name, the stream that has last applied an entry
	lateDeliveries map[string]replacement // what replaced leaders have delivered, by reply subject

	violation *Violation
	deferred  *Violation // reported by Conclude
	waived    bool
}

// New returns the checker for a run of p. The caller must Add each of the plan's machines, in order.
func New(p *plan.Plan, tr *trace.Trace, world Env) *Checker {
	n := p.Machines()
	return &Checker{
		world: world, plan: p, trace: tr, servers: map[ident.Server]int{}, disks: map[ident.Server]uint64{},
		ledgers: newLedgers(), raft: newRaftState(n), forwarded: map[forwardedRead][]readStart{},
		digests: digests{
			seen: map[applied]uint64{}, consumers: map[applied]uint64{}, restored: map[uint64]bool{}, twins: map[ident.Group]*twin{},
		},
		shadows: map[ident.Group]*followed{}, incarnations: newIncarnations(), decisions: newDecisions(n), elections: newElections(n),
		versions: versions{raisedAt: map[ident.Group]uint64{}}, erasures: newErasures(), queuedMarks: newQueuedMarks(),
		stamps: map[stamp]bool{}, counted: map[ident.Group]uint64{},
		groups: map[string]ident.Group{}, lateDeliveries: map[string]replacement{},
	}
}

// Add registers a machine and returns its monitor.
func (ch *Checker) Add(machine *Machine) *Monitor {
	m := &Monitor{Machine: machine, checker: ch, cut: map[ident.Server][]cutFrame{}, installing: map[ident.Group]event.Ticket{}}
	ch.machines = append(ch.machines, m)
	return m
}

// Violated returns the first violation, or nil if there was none.
func (ch *Checker) Violated() *Violation { return ch.violation }

// Violate records a violation. Only the first one is kept.
func (ch *Checker) Violate(class, format string, args ...any) {
	if ch.violation == nil && !ch.waived {
		ch.violation = &Violation{Class: class, Detail: fmt.Sprintf(format, args...), At: ch.world.Now()}
	}
}

// Defer is Violate, but lets the run go on, in case a more telling violation follows. Otherwise Conclude reports this one.
func (ch *Checker) Defer(class, format string, args ...any) {
	if ch.deferred == nil {
		ch.deferred = &Violation{Class: class, Detail: fmt.Sprintf(format, args...)}
	}
}

// Conclude is called at the end of a run. It reports a violation that was held back in case a more telling one would follow.
func (ch *Checker) Conclude() {
	if v := ch.deferred; v != nil {
		ch.Violate(v.Class, "%s", v.Detail)
	}
}

// Waive ignores all later violations. It is called when a fault destroys more than the cluster promises to tolerate.
func (ch *Checker) Waive(reason excuse.Name) {
	ch.waived = true
	ch.trace.SwitchOff(reason)
}

// Waived reports whether Waive has been called.
func (ch *Checker) Waived() bool { return ch.waived }

func (ch *Checker) clustered() bool { return len(ch.machines) > 1 }

// Monitor receives the events of one machine.
type Monitor struct {
	*Machine
	checker *Checker
	states  []*replicaState // cache of stateOf
	steps   uint64
	cut     map[ident.Server][]cutFrame // by receiver
	// newest identifies the latest append that the server has submitted.
	newest struct {
		life   uint64
		ticket event.Ticket
	}

	soleStates []soleState                  // in the engine's order; only for a single server
	installing map[ident.Group]event.Ticket // see Queued

	fetchedBytes int // see FetchedBytes

	replaced []replacement // see isReplaced

	arrived *readStart // passes from ReadArrived to ReadStarted

	// lockedLife is the latest incarnation whose directory was seen to lock out the previous release.
	lockedLife uint64

	// Spoiled is a group whose state in memory a fault has corrupted, or 0. The monitor clears it when the state is repaired.
	Spoiled ident.Group
	// Forgot is set by a fault that silently loses synced data. The monitor clears it at the next start.
	Forgot bool
}

// Starting is called before the server recovers its disk.
func (m *Monitor) Starting() {
	m.Spoiled = 0
	clear(m.installing)
	m.checker.decisions.restart(m.Index, m.checker.raft.commits[CatalogGroup])
}

// Started checks the log and the identity of a server that has recovered its disk.
func (m *Monitor) Started() {
	ch := m.checker
	m.checkStartedVersion()
	m.noteRecovered()
	if !ch.clustered() {
		return
	}
	m.recovered()
	id := m.Node.Engine().Hello().ID
	if node, known := ch.servers[id]; known && (node != m.Index || ch.disks[id] != m.Wipes) {
		ch.Violate("identity-reused", "node %d starts on a new disk under the identity %s, which node %d had on an earlier disk",
			m.Index, id.Short(), node)
	}
	ch.servers[id], ch.disks[id] = m.Index, m.Wipes
}
