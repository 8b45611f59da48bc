package placement

import (
	"slices"

	"weir/node/replica"
	"weir/spec/ident"
)

// The membership changes of a Raft group are planned one at a time, and never one that would cost the group its quorum.
//
// The catalog has the desired members and the group's log the actual ones. A new replica joins as a learner and is promoted once it has
// caught up; unwanted replicas are removed last. The planner is stateless, so calling it on each tick converges despite rejected changes
// and new leaders.

// Membership is the leader's view of its group.
type Membership struct {
	// Self is the Raft id of the leader.
	Self uint64
	// Have are the members by the group's log, Want those that the catalog asks for. One that is wanted as a learner never votes.
	Have, Want []replica.Member
	// Commit is the index up to which the log is committed.
	Commit uint64
	// Since is the index of an entry that was appended after Want was decided. A member that has it was alive then.
	Since uint64
	// Bootstrap is non-nil only for the catalog's group.
	Bootstrap *Formation
	// Progress returns a member's replication progress.
	Progress func(id uint64) (replica.Progress, bool)
	// Online reports whether a server can be reached, this one included.
	Online func(server ident.Server) bool
	// AllDamaged says that no wanted member is known to be intact. The others may then have the last copy of a message.
	AllDamaged bool
	// MayReturn reports whether a server that is offline is still in the cluster. If it is nil, none is.
	MayReturn func(server ident.Server) bool
	// Zones is nil unless votes depend on zones; see zones.go.
	Zones Zones
	// Rescuing says that the leader ignores the votes of lost servers.
	Rescuing bool
	// SelfPromoted says that the leader is a learner by the log, and votes only because it is rescuing the group.
	SelfPromoted bool
}

// Formation says how far the bootstrap of the catalog has got.
type Formation struct {
	// Formed is set once the bootstrap has completed.
	Formed bool
	// Founders is the number of servers that bootstrap the catalog together.
	Founders int
}

// StepKind is the type of a Step.
type StepKind uint8

// The closed set of steps.
const (
	// Wait says that nothing can be done now.
	Wait StepKind = iota
	// Add makes Member a learner.
	Add
	// Promote gives Member, which has caught up, a vote.
	Promote
	// Remove takes Member out of the group.
	Remove
	// EnterJoint begins to change the votes of Switched. LeaveJoint completes that, and MergeJoint gives it up.
	EnterJoint
	LeaveJoint
	MergeJoint
	// StandBy tells Member, a learner that has caught up, not to wait for a vote.
	StandBy
	// HandOver says that the leader itself has to give up its vote, and another member to lead first.
	HandOver
	// Done says that the group has the members that it should have.
	Done
)

var kinds = [...]string{
	Wait: "wait", Add: "add", Promote: "promote", Remove: "remove", EnterJoint: "switch", LeaveJoint: "leave the joint configuration",
	MergeJoint: "merge the joint configuration", StandBy: "stand by", HandOver: "hand over", Done: "done",
}

// String names the kind.
func (k StepKind) String() string { return kinds[k] }

// Step is the next thing to do.
type Step struct {
	Kind     StepKind
	Member   replica.Member
	Switched []replica.Member
}

// Next returns the next step.
func (g *Membership) Next() Step {
	if replica.Joint(g.Have) {
		return g.leaveJoint()
	}
	if g.SelfPromoted {
		// This comes first, even if the leader is not wanted, because the log may have no other voter that survives.
		return Step{Kind: Promote, Member: g.Have[slices.IndexFunc(g.Have, func(m replica.Member) bool { return m.ID == g.Self })]}
	}
	if m := g.removableFirst(); m != nil {
		return g.remove(*m)
	}
	for _, w := range g.Want {
		at := slices.IndexFunc(g.Have, func(m replica.Member) bool { return m.ID == w.ID })
		switch {
		case at < 0 && g.Bootstrap != nil && !g.Online(w.Server):
			// Add it once its server is online.
		case at < 0 && g.givenUp(w):
		case at < 0:
			w.Learner = true
			return Step{Kind: Add, Member: w}
		case !g.Have[at].Learner || w.Learner:
		case g.forming():
		case g.caughtUp(w.ID) && !g.exposes(w):
			return Step{Kind: Promote, Member: w}
		}
	}
	if step, ok := g.jointStep(); ok {
		return step
	}
	if m, ok := g.nextStandby(); ok {
		return Step{Kind: StandBy, Member: m}
	}
	return g.shrink()
}

// shrink returns the next step of a group that cannot gain a voter now.
func (g *Membership) shrink() Step {
	blocked := false
	for _, m := range g.Have {
		switch {
		case replica.HasMember(g.Want, m.ID), blocked && m.ID == g.Self:
		case !g.mayShrink():
			return Step{}
		case g.exposes(m):
			blocked = true
		case m.ID == g.Self:
			return Step{Kind: HandOver}
		default:
			if step := g.remove(m); step.Kind == Remove {
				return step
			}
			blocked = true // perhaps by a later unwanted voter that cannot catch up, and so has to go first
		}
	}
	if blocked || !g.complete() {
		return Step{}
	}
	return Step{Kind: Done}
}

// complete reports whether all wanted members vote, but for those that are meant to stay learners.
func (g *Membership) complete() bool {
	for _, w := range g.Want {
		if !slices.ContainsFunc(g.Have, func(m replica.Member) bool { return m.ID == w.ID && (!m.Learner || w.Learner) }) {
			return false
		}
	}
	return true
}

// mayShrink reports whether the group can do without its unwanted voters.
func (g *Membership) mayShrink() bool { return !g.AllDamaged && (g.complete() || g.mayRemoveEarly()) }

// removableFirst returns an unwanted member that can be removed first: a learner, or an offline voter. An offline voter raises the quorum without
// contributing to it, so one more failure could stall the group.
func (g *Membership) removableFirst() *replica.Member {
	for i := range g.Have {
		m := &g.Have[i]
		if replica.HasMember(g.Want, m.ID) && !g.givenUp(*m) || m.ID == g.Self {
			continue
		}
		replaced := slices.ContainsFunc(g.Want, func(w replica.Member) bool { return w.Server == m.Server })
		if m.Learner || replaced || !g.Online(m.Server) && !g.needs(m) {
			return m
		}
	}
	return nil
}

// givenUp reports whether a rescue has to remove a member even if it is wanted. A stream's placement goes on naming lost servers while
// there is no other server for it, except the one that it was leaving.
func (g *Membership) givenUp(m replica.Member) bool {
	return g.Rescuing && !g.Online(m.Server) && g.MayReturn != nil && !g.MayReturn(m.Server)
}

// needs reports whether an offline voter keeps its vote: it may only be restarting, and nobody is ready to take its place.
func (g *Membership) needs(leaving *replica.Member) bool {
	others := 0
	for _, m := range g.Have {
		if m.ID != leaving.ID && (!m.Learner || g.caughtUp(m.ID)) {
			others++
		}
	}
	return (others < len(g.Want) || g.AllDamaged) && g.MayReturn != nil && g.MayReturn(leaving.Server)
}

// remove removes a member only if the remaining online voters are a majority. A briefly disconnected voter may still be needed if another
// one is gone for good.
func (g *Membership) remove(leaving replica.Member) Step {
	if !leaving.Learner && !g.answers(g.switched(leaving)) {
		return Step{}
	}
	return Step{Kind: Remove, Member: leaving}
}

// answers reports whether a majority of the given voters is online. A server that died silently can still seem online, and active in a group
// that was at rest, so each must also have answered since the change was asked for.
func (g *Membership) answers(members []replica.Member) bool {
	return replica.Quorum(members, func(m replica.Member) bool {
		p, _ := g.Progress(m.ID)
		return m.ID == g.Self || p.Active && p.Match >= g.Since && g.Online(m.Server)
	})
}

// forming reports whether the catalog's bootstrap is still waiting for servers. The founder stays the only voter until all have caught up,
// so that losing one of them does not stall it.
func (g *Membership) forming() bool {
	if g.Bootstrap == nil || g.Bootstrap.Formed {
		return false
	}
	voters := 0
	for _, m := range g.Have {
		if !m.Learner {
			voters++
		} else if !g.caughtUp(m.ID) {
			return len(g.Want) <= g.Bootstrap.Founders && voters <= 1
		}
	}
	return voters <= 1 && len(g.Want) < g.Bootstrap.Founders
}

// caughtUpEntries is how many entries a learner may lack when it becomes a voter.
const caughtUpEntries = 16

// caughtUp reports whether a learner is close enough to the leader to vote without delaying commits.
func (g *Membership) caughtUp(id uint64) bool {
	p, ok := g.Progress(id)
	return ok && p.Active && p.State == replica.Replicating && p.Match+caughtUpEntries >= g.Commit
}

// mayRemoveEarly reports whether unwanted members may be removed before all wanted ones vote: a catalog server was replaced or removed, and a
// majority of the wanted members already votes.
func (g *Membership) mayRemoveEarly() bool {
	voting := 0
	for _, m := range g.Have {
		if !m.Learner && replica.HasMember(g.Want, m.ID) {
			voting++
		}
	}
	return g.Bootstrap != nil && voting > len(g.Want)/2
}
