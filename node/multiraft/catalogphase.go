package multiraft

// The catalog on a starting server's disk may be out of date: streams may have been deleted, recreated or moved meanwhile. The catalog's
// phase says how far the streams can rely on it:
//
//	catchingUp ── caughtUp ──▶ current
//	  ▲     │                     │
//	  │     └─ misled ─┐ ┌─ misled┘
//	  │                ▼ ▼
//	  └─ attached ── detached
//
// A server begins in catchingUp. Without JetStream it has nothing to wait for, and is always current.

// catalogPhase is how far the streams can rely on the local catalog.
type catalogPhase uint8

// The closed set of phases. A clustered server serves its streams only in catalogCurrent.
const (
	// catalogCatchingUp means that the streams follow a catalog which may be stale. Recovered data that it does not name is kept.
	catalogCatchingUp catalogPhase = iota
	// catalogCurrent means that the catalog has caught up with its leader. A later lag or loss of the leader does not end this phase.
	catalogCurrent
	// catalogDetached means that the streams keep a frozen copy of the catalog while its replica catches up; see detach.go.
	catalogDetached
	catalogPhases // how many there are
)

// catalogEvent is an event that may change a catalogPhase.
type catalogEvent uint8

// The closed set of events.
const (
	// caughtUp says that a read barrier on the catalog has passed (awaitCurrentCatalog).
	caughtUp catalogEvent = iota
	// misled says that the catalog's entries would remove replicas that are still needed, because this server was replaced and may return,
	// or because the majority has another history (detach).
	misled
	// attached says that the streams have switched to the state of the catalog's replica, because that replica is past the misleading
	// entries, leads, or has passed the read barrier (attach).
	attached
	catalogEvents // how many there are
)

// catalogTransitions maps an event and the present phase to the next phase.
var catalogTransitions = [catalogEvents][catalogPhases]catalogPhase{
	// The columns are catchingUp, current and detached.
	caughtUp: {catalogCurrent, catalogCurrent, catalogDetached},
	misled:   {catalogDetached, catalogDetached, catalogDetached},
	attached: {catalogCatchingUp, catalogCurrent, catalogCatchingUp},
}

func initialCatalogPhase(jetStream bool) catalogPhase {
	if jetStream {
		return catalogCatchingUp
	}
	return catalogCurrent
}

func (p *catalogPhase) note(e catalogEvent) { *p = catalogTransitions[e][*p] }

func (p *catalogPhase) current() bool { return *p == catalogCurrent }

func (p *catalogPhase) detached() bool { return *p == catalogDetached }
