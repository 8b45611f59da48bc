package invariant

import (
	"slices"

	"weir/node/replica"
	"weir/spec/ident"
)

// A group must elect a leader soon after a majority of its voters is healthy: running, connected to each other, and with disks that keep
// up. Faults on the other servers must not prevent that, so the bound also applies while faults continue.
//
// The bound is met once a leader has begun to serve. So it does not cover the last pass of a repair, during which a stream stands still if
// its majority needs the replica. To avoid that wait, the replica would have to go on appending entries, and apply them afterwards.

// Bounds on the time without a leader that serves, in units of electionUnit. Of 200 seeds the slowest took three. A network that loses
// messages all the time makes elections begin again.
const (
	electionsMax      = 8
	electionsLossyMax = 20
	lossyPerMille     = 20
)

// elections tracks how long groups have been without a leader.
type elections struct {
	next int64 // time of the next check
	well HealthHistory
	led  map[ident.Group]int64 // when a group was last seen with a leader or without a healthy majority, or for the first time
	// electedAt is when a group last got a leader.
	electedAt map[ident.Group]int64
	// repeatedAt is when an election of a group last followed one that nobody won.
	repeatedAt map[ident.Group]int64
	// deposedAt is when any group last repeated an election, or had a leader lose its role without handing it over; or 0.
	deposedAt int64
	// overtakenAt is the latest time at which a replica has led that has installed a snapshot since, or 0. overtakenOn is the same for the
	// replicas of each machine.
	overtakenAt int64
	overtakenOn map[int]int64

	stepDowns int // requests that clients have sent
	handovers map[ident.Group]handovers

	successions map[ident.Group][]Succession
}

func newElections(machines int) elections {
	return elections{
		well: NewHealthHistory(machines), led: map[ident.Group]int64{}, repeatedAt: map[ident.Group]int64{},
		electedAt: map[ident.Group]int64{}, handovers: map[ident.Group]handovers{}, overtakenOn: map[int]int64{},
		successions: map[ident.Group][]Succession{},
	}
}

// DeposedSince reports whether a leader has lost its role against its will, or found no successor, at or after a time.
func (ch *Checker) DeposedSince(at int64) bool { return ch.elections.deposedAt >= max(at, 1) }

// ElectionRepeatedSince reports whether, at or after a time, an election of a group has followed one that nobody won.
func (ch *Checker) ElectionRepeatedSince(group ident.Group, at int64) bool {
	return ch.elections.repeatedAt[group] >= max(at, 1)
}

// OvertakenSince reports whether a replica has led at or after a time, and has then installed a snapshot.
func (ch *Checker) OvertakenSince(at int64) bool { return ch.elections.overtakenAt >= max(at, 1) }

// OvertakenOn is OvertakenSince for the replicas of one machine.
func (ch *Checker) OvertakenOn(machine int, at int64) bool {
	return ch.elections.overtakenOn[machine] >= max(at, 1)
}

// electionUnit returns the unit of the election bounds in nanoseconds.
func (ch *Checker) electionUnit() int64 { return ch.plan.ElectionMillis() * 1_000_000 }

// CheckElections checks, a few times per election unit, that no group has been without a leader for too long. It may be called after
// every event.
func (ch *Checker) CheckElections() {
	if ch.world.Now() < ch.elections.next || !ch.clustered() {
		return
	}
	ch.elections.next = ch.world.Now() + ch.electionUnit()/4
	ch.world.RecordHealth(&ch.elections.well)
	groups, of := ch.replicas()
	for _, group := range groups {
		if !ch.hidden(group) {
			ch.hasLeader(group, of[group])
		}
	}
}

// hasLeader checks that a group has not been without a leader for too long.
func (ch *Checker) hasLeader(group ident.Group, all []hosted) {
	e := &ch.elections
	_, seen := e.led[group]
	for _, h := range all {
		elected := h.replica.Serving() || awaitsSnapshot(h.replica)
		if !seen || elected && !h.machine.Paused {
			e.led[group] = ch.world.Now()
			return
		}
	}
	if group == CatalogGroup && ch.raft.commits[group] == 0 {
		return // it is being founded
	}
	since, found := ch.majorityWell(all)
	if !found {
		e.led[group] = ch.world.Now() // a server may be well long before its catalog tells it to start a replica
		return
	}
	since = max(since, e.led[group])
	limit := int64(electionsMax)
	if ch.plan.Cluster.LossPerMille >= lossyPerMille {
		limit = electionsLossyMax
	}
	if ch.world.Now()-since > limit*ch.electionUnit() {
		text := ""
		for _, h := range all {
			text += "; " + h.machine.Name + ": " + describe(h.replica)
		}
		ch.Violate("no-leader", "group %d has had no leader for %d ms, though a majority of its voters is well%s", group, (ch.world.Now()-since)/1_000_000, text)
	}
}

// awaitsSnapshot reports whether a leader lacks a majority that it will have once its voters have installed their snapshots. No election
// timeout bounds that wait. A leader could avoid some snapshots by reading older entries from its log. To avoid the wait altogether, a
// follower would have to accept new entries while it fetches the snapshot.
func awaitsSnapshot(r *replica.Replica) bool {
	quorumIn := func(states ...replica.ProgressState) bool {
		return isQuorum(r.Members(), func(m replica.Member) bool {
			p, known := r.Progress(m.ID)
			return known && slices.Contains(states, p.State)
		})
	}
	return !quorumIn(replica.Replicating) && quorumIn(replica.Replicating, replica.Installing)
}

// majorityWell returns since when some set of servers has been healthy that is a majority under every membership that the replicas know.
func (ch *Checker) majorityWell(all []hosted) (since int64, found bool) {
	able := uint64(0)
	for _, h := range all {
		// The only voter of a stream waits for a current catalog, without which it could not serve. The stream may have been moved or
		// deleted while its server was down.
		waits := h.replica.SoleVoter() && h.replica.Group() != CatalogGroup && h.machine.Node.Engine().Hello().Unready
		if ch.elections.well.Well(h.machine.Index) && h.replica.Broken() == nil && !waits {
			able |= 1 << h.machine.Index
		}
	}
	for set := able; set != 0; set = (set - 1) & able {
		if at, well := ch.elections.well.Together(set); well && (!found || at < since) && majorityOfAll(set, all) {
			since, found = at, true
		}
	}
	return since, found
}

// majorityOfAll reports whether a set of servers has a majority of the voters by what each of the replicas knows.
func majorityOfAll(set uint64, all []hosted) bool {
	for _, h := range all {
		if h.replica.Broken() == nil && !majorityOf(set, h.replica.Members(), all) {
			return false
		}
	}
	return true
}

func majorityOf(set uint64, members []replica.Member, all []hosted) bool {
	return isQuorum(members, func(m replica.Member) bool {
		return slices.ContainsFunc(all, func(h hosted) bool { return h.replica.ID() == m.ID && set>>h.machine.Index&1 == 1 })
	})
}
