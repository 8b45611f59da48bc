package multiraft

import "weir/node/event"

// Every server knows every group, but has replicas of only some. A group's state says what this server has of it:
//
//	          ┌─ started ───────▶ running ── broke ───▶ fenced
//	          ├─ lackedAccount ─▶ noAccount
//	absent ───┼─ lackedFiles ───▶ incomplete
//	          ├─ broke ─────────▶ unstartable
//	          └─ replaced ──────▶ replaced
//
//	any state ── cleared ───────▶ absent
//
// A group begins as absent. When the catalog places a stream here, startLocalReplica takes one of the five ways out of that state. Nothing
// restarts in place: every new attempt, and every replacement of a replica, passes through absent again.
//
// A deleted stream leaves the registry in whichever state it has. The catalog's own group is only absent or running, because its replica
// is replaced together with its Group; catalogphase.go says how far the streams can rely on it.

//go:generate go tool stringer -type=groupState,groupEvent,catalogPhase,catalogEvent,remains,erasurePhase -output=enum_string.go

// groupState is what this server has of a group.
type groupState uint8

// The closed set of states. In those from groupFenced on, Group.Health is stopped, and has the cause.
const (
	// groupAbsent means that there is no replica here. The group is placed elsewhere, or its log here is ahead of the local catalog.
	groupAbsent groupState = iota
	// groupRunning means that the replica has started.
	groupRunning
	// groupFenced means that the replica is still in memory, but is stopped because its state cannot be trusted.
	groupFenced
	// groupNoAccount means that the replica cannot start until a reload gives JetStream to its account.
	groupNoAccount
	// groupIncomplete means that the log or the files are missing. Only a current catalog can tell damage from an interrupted removal.
	groupIncomplete
	// groupUnstartable means that the replica could not be loaded. Its data stays untouched until the catalog replaces or removes it.
	groupUnstartable
	// groupReplaced means that the data of a former replica is still here, until the leader has said whether it is needed (replaced.go).
	groupReplaced
	groupStates // how many there are
)

// groupEvent is an event that may change a groupState.
type groupEvent uint8

// The closed set of events.
const (
	// started says that startReplica has created the replica.
	started groupEvent = iota
	// lackedAccount says that a start has found no JetStream for the stream's account.
	lackedAccount
	// lackedFiles says that a start has found only a part of the stream, while the catalog was not current.
	lackedFiles
	// broke says that a start has failed for another reason, or that package repair has fenced the replica.
	broke
	// replaced says that the catalog has replaced a replica which has heard no leader since the start.
	replaced
	// cleared says that the catalog has moved or replaced the replica (applyPlacement), that the account has got JetStream
	// (StartStreamsOf), that the catalog has become current and can decide about an incomplete stream (resolveIncomplete), or that the
	// data of a replaced replica has gone (volumesEnv.Answered).
	cleared
	groupEvents // how many there are
)

// groupTransitions maps an event and the current state to the next state.
var groupTransitions = [groupEvents][groupStates]groupState{
	// The columns are absent, running, fenced, noAccount, incomplete, unstartable and replaced.
	started:       {groupRunning, groupRunning, groupFenced, groupNoAccount, groupIncomplete, groupUnstartable, groupReplaced},
	lackedAccount: {groupNoAccount, groupRunning, groupFenced, groupNoAccount, groupIncomplete, groupUnstartable, groupReplaced},
	lackedFiles:   {groupIncomplete, groupRunning, groupFenced, groupNoAccount, groupIncomplete, groupUnstartable, groupReplaced},
	broke:         {groupUnstartable, groupFenced, groupFenced, groupNoAccount, groupIncomplete, groupUnstartable, groupReplaced},
	replaced:      {groupReplaced, groupRunning, groupFenced, groupNoAccount, groupIncomplete, groupUnstartable, groupReplaced},
	cleared:       {groupAbsent, groupAbsent, groupAbsent, groupAbsent, groupAbsent, groupAbsent, groupAbsent},
}

// lifecycle is the state of a group, with what is needed to leave that state.
type lifecycle struct {
	state     groupState
	kept      *event.Group // what a start that lacked the account has recovered from the disk
	remains   remains      // of the replica that has last failed to start
	stoppedID uint64       // Raft id of the replica that is stopped, by which its replacement is told from it
}

func (l *lifecycle) note(e groupEvent) { l.state = groupTransitions[e][l.state] }

// keep holds recovered data for the next start. With nil, it releases the data.
func (l *lifecycle) keep(found *event.Group) { l.kept = found }

// awaitReplacementOf records which replica is stopped. With 0, any replica that the catalog places here counts as the replacement.
func (l *lifecycle) awaitReplacementOf(id uint64) { l.stoppedID = id }

// markUnavailable stops a stream whose replica has not started, and asks for no replacement.
func (gs *Groups) markUnavailable(g *Group, e groupEvent, cause error) {
	g.life.note(e)
	gs.noteStopped(g)
	gs.repairs.Unavailable(g.ID, cause)
}

// markAbsent forgets a replica that is retired or has never started, and why it was stopped. Another replica can then start.
func (gs *Groups) markAbsent(g *Group) {
	g.hosted.drop() // a start that has failed may have left a state machine and an index
	g.life.note(cleared)
	gs.repairs.Watch(g.ID)
}
