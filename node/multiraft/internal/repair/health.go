package repair

import (
	"errors"
	"fmt"
)

// State is the condition of a server's copy of a Raft group.
type State uint8

// The closed set of states. Those from Repairing to Outvoted end when the leader's data has been installed.
const (
	// Healthy says that nothing is known to be wrong.
	Healthy State = iota
	// Unreadable means that a read failed. The next one may succeed.
	Unreadable
	// Damaged means that data is corrupt and no other server has it. The readable part is served.
	Damaged
	// Repairing says that damaged data is being fetched from the leader.
	Repairing
	// Disputed means that the local catalog differs from the leader's and no majority has decided yet. It is kept but not checkpointed.
	Disputed
	// Outvoted means that a majority has a different catalog, so the leader's replaces the local one.
	Outvoted
	// Stopped means that the replica is fenced and must be replaced.
	Stopped
	states // how many there are
)

var stateNames = [states]string{"healthy", "unreadable", "damaged", "repairing", "disputed", "outvoted", "stopped"}

// String names the state.
func (s State) String() string {
	if s >= states {
		return fmt.Sprintf("state %d", uint8(s))
	}
	return stateNames[s]
}

// occurrence is an event that may change a State.
type occurrence uint8

// The closed set of events.
const (
	// readFailed is an I/O error, which need not mean corruption.
	readFailed occurrence = iota
	// readSucceeded is a successful read.
	readSucceeded
	// damageFound is corruption of data that no other server has.
	damageFound
	// repairNeeded is corruption of data that other servers have.
	repairNeeded
	// contradicted says that the leader has another state at the same entry.
	contradicted
	// confirmed says that a majority has the same state as this server, overruled that it has another one.
	confirmed
	overruled
	// verified says that all files were read and hold what was written.
	verified
	// repaired says that the leader's data was installed, or that the catalog was written anew from memory.
	repaired
	// fenced means that the replica has lost acknowledged state, has diverged, or cannot start.
	fenced
	events // how many there are
)

var eventNames = [events]string{
	"read failed", "read succeeded", "damage found", "repair needed", "contradicted", "confirmed", "overruled", "verified", "repaired", "fenced",
}

// String names the event.
func (e occurrence) String() string {
	if e >= events {
		return fmt.Sprintf("event %d", uint8(e))
	}
	return eventNames[e]
}

// transitions maps an event and the current state to the next state. Only a new replica leaves Stopped.
var transitions = [events][states]State{
	//              Healthy       Unreadable  Damaged    Repairing  Disputed   Outvoted  Stopped
	readFailed:    {Unreadable, Unreadable, Damaged, Repairing, Disputed, Outvoted, Stopped},
	readSucceeded: {Healthy, Healthy, Damaged, Repairing, Disputed, Outvoted, Stopped},
	damageFound:   {Damaged, Damaged, Damaged, Damaged, Disputed, Outvoted, Stopped},
	repairNeeded:  {Repairing, Repairing, Repairing, Repairing, Disputed, Outvoted, Stopped},
	contradicted:  {Disputed, Disputed, Disputed, Disputed, Disputed, Outvoted, Stopped},
	confirmed:     {Healthy, Unreadable, Damaged, Repairing, Repairing, Outvoted, Stopped},
	overruled:     {Outvoted, Outvoted, Outvoted, Outvoted, Outvoted, Outvoted, Stopped},
	verified:      {Healthy, Healthy, Healthy, Repairing, Disputed, Outvoted, Stopped},
	repaired:      {Healthy, Healthy, Healthy, Healthy, Healthy, Healthy, Stopped},
	fenced:        {Stopped, Stopped, Stopped, Stopped, Stopped, Stopped, Stopped},
}

// Health tracks the State of one group on this server. Only the Repairer changes it. The zero value is Healthy.
type Health struct {
	state State
	cause error

	digests   digestTally // of the states that the servers of the group have
	meeting   meeting
	undecided error
	mismatch  bool  // digests differ, and too few replicas have reported to decide
	askAt     int64 // earliest monotonic time at which a replacement is requested again
	rebuilds  int   // how many of the group's replicas in this process were outvoted and then replaced
}

// State returns the state.
func (h *Health) State() State { return h.state }

// Cause returns the newest error that says what is wrong, or why the replica was stopped; nil when it is Healthy.
func (h *Health) Cause() error { return h.cause }

// Undecided describes a digest mismatch that has no majority, or returns nil.
func (h *Health) Undecided() error { return h.undecided }

// Stopped reports whether the replica does not run.
func (h *Health) Stopped() bool { return h.state == Stopped }

// Diverged reports whether the replica is stopped because a majority has another state.
func (h *Health) Diverged() bool { return h.Stopped() && errors.Is(h.cause, errOutvoted) }

// Fetches reports whether the local data is being replaced with the leader's.
func (h *Health) Fetches() bool { return h.state >= Repairing && h.state <= Outvoted }

// Doubtful reports whether the state in memory may be wrong. No checkpoint is made of such a state.
func (h *Health) Doubtful() bool { return h.state == Disputed || h.state == Outvoted }

// note applies an event and reports whether the state changed. cause may be nil for a recovery.
func (h *Health) note(event occurrence, cause error) (changed bool) {
	before := h.state
	h.state = transitions[event][before]
	switch {
	case h.state == Healthy:
		h.cause = nil
	case cause != nil && before != Stopped:
		h.cause = cause
	}
	return h.state != before
}
