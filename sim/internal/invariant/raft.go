package invariant

import (
	"fmt"
	"slices"

	"weir/node/replica"
	"weir/sim/trace"
	"weir/spec/ident"
)

// lead identifies a term of a group.
type lead struct {
	group ident.Group
	term  uint64
}

// replicaState is a replica's state after the previous step of its server.
type replicaState struct {
	leaving bool // it is handing its leadership over
	group   ident.Group
	gen     uint32
	id      uint64
	term    uint64
	commit  uint64
	applied uint64
	last    uint64
	leader  bool
	members []replica.Member

	machine  replica.Machine
	ledUntil int64 // when it last stopped leading, or 0
}

// raftState tracks leaders and commit indexes across all servers.
type raftState struct {
	leaders map[lead]int // the machine
	newest  map[ident.Group]lead
	seen    []map[ident.Group]*replicaState // by machine
	due     []applied                       // entries applied first in this step
	commits map[ident.Group]uint64          // the highest commit of a leader
	answers map[ident.Group]uint64          // the highest entry that a leader has applied, and so may have answered
}

func newRaftState(machines int) raftState {
	i := raftState{
		leaders: map[lead]int{}, newest: map[ident.Group]lead{}, seen: make([]map[ident.Group]*replicaState, machines),
		commits: map[ident.Group]uint64{}, answers: map[ident.Group]uint64{},
	}
	for k := range i.seen {
		i.seen[k] = map[ident.Group]*replicaState{}
	}
	return i
}

// Leader returns the machine that leads a group in the highest term seen, or -1 if there is none.
func (ch *Checker) Leader(group ident.Group) int {
	if group == CatalogGroup && ch.FoundedTwice() {
		return ch.runningLeader(group) // the catalog that has given way may have reached a higher term
	}

	newest, ok := ch.raft.newest[group]
	if !ok {
		return -1
	}
	at := ch.raft.leaders[newest]
	s := ch.raft.seen[at][group]
	if m := ch.machines[at]; m.Node == nil || s == nil || s.gen != m.Gen || !s.leader || s.term != newest.term {
		return -1
	}
	return at
}

// Stepped checks the invariants that must hold after every step of the server.
func (m *Monitor) Stepped() {
	ch := m.checker
	m.steps++
	if m.Node == nil {
		ch.raft.due = ch.raft.due[:0]
		return
	}
	if m.steps%auditEvery == 0 {
		m.audit()
	}

	if ch.clustered() {
		m.inspectClusteredServer()
	} else {
		m.inspectSingleServer()
	}
	ch.raft.due = ch.raft.due[:0]
	if group, asleep := m.Node.Engine().Asleep(); asleep {
		ch.Violate("asleep", "group %d on node %d has work to do, and is not ticked or not flushed", group, m.Index)
	}
	if group, misled := m.Node.Engine().Misled(); misled {
		ch.Violate("misled", "node %d still acts as the leader of group %d, or has not begun to", m.Index, group)
	}
}

// inspectClusteredServer checks the replicas that the step has changed, and that they agree with the catalog.
func (m *Monitor) inspectClusteredServer() {
	ch := m.checker
	position := 0
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if ch.hidden(group) {
			return
		}
		// A step changes few of the replicas, and this runs for all of them after each step.
		if s := m.stateOf(position, r); len(ch.raft.due) > 0 || s.differs(r) {
			ch.inspectReplica(m, r, s)
		}
		position++
	})
	ch.checkCatalog(m)
	// A standalone server admits no client before it has replayed its whole catalog.
	if !m.Standalone && ch.decisions.looked[m.Index] < ch.decisions.atStart[m.Index] {
		m.Node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) { ch.checkServing(m, r) })
	}
}

// stateOf returns the recorded state of the replica at a position in the engine's order. Positions rarely change, which saves a map lookup.
func (m *Monitor) stateOf(position int, r *replica.Replica) *replicaState {
	if position == len(m.states) {
		m.states = append(m.states, nil)
	}
	s, seen := m.states[position], m.checker.raft.seen[m.Index]
	if s == nil || s.group != r.Group() {
		if s = seen[r.Group()]; s == nil {
			s = new(replicaState)
			seen[r.Group()] = s
		}
		m.states[position] = s
	}
	if s.gen != m.Gen || s.id != r.ID() {
		*s = replicaState{group: r.Group(), gen: m.Gen, id: r.ID()}
	}
	return s
}

// differs reports whether the replica has changed since s was recorded.
func (s *replicaState) differs(r *replica.Replica) bool {
	return s.term != r.Term() || s.commit != r.Commit() || s.last != r.LastIndex() || s.leader != r.IsLeader() ||
		s.leaving != r.Transferring() || s.applied != r.Machine().Applied() || !slices.Equal(s.members, r.Members())
}

// inspectReplica checks one replica: terms and commits do not go back, a term has one leader, and that leader has
// everything that was committed.
func (ch *Checker) inspectReplica(m *Monitor, r *replica.Replica, s *replicaState) {
	group, term, leads := r.Group(), r.Term(), r.IsLeader()
	now := r.Machine().Applied()
	if term < s.term || r.Commit() < s.commit || now < s.applied {
		ch.Violate("goes-back", "group %d on node %d: term %d, commit %d and state %d came after %d, %d and %d",
			group, m.Index, term, r.Commit(), now, s.term, s.commit, s.applied)
	}
	if term != s.term || leads != s.leader {
		ch.trace.Add(trace.Role, m.Life(), uint64(group), fmt.Appendf(nil, "node %d group %d: leads %v in term %d", m.Index, group, leads, term))
	}
	if s.leader && !leads {
		s.ledUntil = ch.world.Now()
	}
	if installed := s.machine != r.Machine(); installed {
		s.machine = r.Machine()
		ch.elections.overtakenAt = max(ch.elections.overtakenAt, s.ledUntil)
		ch.elections.overtakenOn[m.Index] = max(ch.elections.overtakenOn[m.Index], s.ledUntil)
	}
	if s.leader && !leads && s.leaving {
		ch.handedOver(group)
	}
	// A handover whose election fails leaves the group as leaderless as a deposal does.
	newest, led := ch.raft.newest[group]
	electsAgain := led && term > s.term && term > newest.term+1
	if electsAgain {
		ch.elections.repeatedAt[group] = ch.world.Now()
	}
	deposed := s.leader && !leads && !s.leaving
	if deposed || electsAgain {
		ch.elections.deposedAt = ch.world.Now()
	}
	if leads && (!s.leader || s.term != term) {
		ch.elected(m, r)
	}
	if leads {
		ch.oneChange(m, r)
	}
	if r.Serving() {
		ch.elections.led[group] = ch.world.Now() // a leader that is asked to step down at once falls between two looks of CheckElections
		ch.endSuccessions(m, r)
	}
	switch {
	case leads && r.Commit() > s.commit:
		ch.countCopies(m, r, s.members)
		ch.ownTerm(m, r, s)
	case s.leader:
		// It committed and stepped down in the same step.
		ch.raft.commits[group] = max(ch.raft.commits[group], r.Commit())
	}
	if leads || s.leader {
		ch.raft.answers[group] = max(ch.raft.answers[group], now)
	}
	for _, at := range ch.raft.due {
		if at.group == group && at.index > ch.raft.commits[group] {
			ch.Violate("applied-before-commit", "group %d: node %d applies entry %d, no leader has committed more than %d",
				group, m.Index, at.index, ch.raft.commits[group])
		}
	}
	s.last, s.leaving = r.LastIndex(), r.Transferring()
	s.term, s.commit, s.applied, s.leader, s.members = term, r.Commit(), now, leads, r.Members()
}

// runningLeader returns the machine with the highest term among those that lead a group now, or -1.
func (ch *Checker) runningLeader(group ident.Group) int {
	leader, term := -1, uint64(0)
	for _, m := range ch.machines {
		s := ch.raft.seen[m.Index][group]
		leads := m.Node != nil && s != nil && s.gen == m.Gen && s.leader
		if leads && s.term > term {
			leader, term = m.Index, s.term
		}
	}
	return leader
}

// elected checks a new leader.
func (ch *Checker) elected(m *Monitor, r *replica.Replica) {
	group := r.Group()
	key := lead{group, r.Term()}
	if other, known := ch.raft.leaders[key]; known && other != m.Index && !r.Volatile() {
		ch.Violate("two-leaders", "group %d has the leaders node %d and node %d in term %d", group, other, m.Index, key.term)
	}
	ch.raft.leaders[key] = m.Index
	ch.trace.CountElection()
	ch.elections.electedAt[group] = ch.world.Now()
	ch.noteSuccession(r)
	// After a power loss it could be elected for the same term again, with another log.
	if durable := m.ledger(group).hard.Term; durable < key.term && !r.Volatile() && len(r.Members()) > 1 {
		ch.Violate("leads-before-durable", "group %d: node %d leads in term %d, on its disk is term %d", group, m.Index, key.term, durable)
	}
	if key.term >= ch.raft.newest[group].term {
		ch.raft.newest[group] = key
	}
	if persistsAsync(r) {
		ch.raft.commits[group] = max(min(ch.raft.commits[group], r.LastIndex()), ch.ledgers.newest[group])
	}
	ch.leasesEnded(m, r)
	ch.noteSuccessor(key)
	newest := ch.ledgers.newest[group]
	committed, known := ch.ledgers.committed[applied{group, newest}]
	l := m.ledger(group)
	e := l.at(newest)
	if !known || key.term <= committed.in || committed.by == m.Index || newest <= l.base || r.Applied().Index >= newest {
		return
	}
	if (e == nil || e.term != committed.term) && !r.Holds(newest, committed.term) {
		ch.Violate("leader-incomplete", "group %d: node %d leads in term %d without the entry %d, which node %d has applied",
			group, m.Index, key.term, newest, committed.by)
	}
}

// oneChange checks that a leader does not begin a change of the membership before it has applied the one before.
func (ch *Checker) oneChange(m *Monitor, r *replica.Replica) {
	l, changes := m.ledger(r.Group()), 0
	for index := r.Applied().Index + 1; index <= l.base+uint64(len(l.entries)); index++ {
		if e := l.at(index); e != nil && e.kind != 0 && e.term == r.Term() {
			changes++
		}
	}
	if changes > 1 {
		ch.Violate("two-changes", "group %d: the leader on node %d has begun %d changes of the membership that it has not applied",
			r.Group(), m.Index, changes)
	}
}

// countCopies checks that a majority of the voters has an entry on disk when the leader commits it. The step may have
// changed the membership: one of the two, before and after, has to have the majority. A change counts for the leader from
// when it has applied it.
func (ch *Checker) countCopies(m *Monitor, r *replica.Replica, before []replica.Member) {
	at := applied{r.Group(), r.Commit()}
	ch.raft.commits[at.group] = max(ch.raft.commits[at.group], at.index)
	if persistsAsync(r) {
		at.index = m.ledger(at.group).lastBinding(at.index)
	}
	e := m.ledger(at.group).at(at.index)
	if e == nil {
		return
	}
	holds := func(member replica.Member) bool { return ch.holds(at, e.term, member) }
	if isQuorum(ch.deciding(r), holds) || isQuorum(before, holds) {
		return
	}
	copies, voters := ch.copies(at, e.term, ch.deciding(r))
	ch.Violate("committed-before-durable", "group %d: node %d commits entry %d of term %d with %d copies on disk, the voters are %d:%s",
		at.group, m.Index, at.index, e.term, copies, voters, ch.describeCopies(at, r.Members()))
}

// ownTerm checks that a leader commits only entries of its own term by counting replicas, and earlier ones indirectly (Raft, section
// 5.4.2).
func (ch *Checker) ownTerm(m *Monitor, r *replica.Replica, s *replicaState) {
	e := m.ledger(r.Group()).at(r.Commit())
	if e != nil && s.leader && s.term == r.Term() && e.term != r.Term() {
		ch.Violate("committed-of-earlier-term", "group %d: node %d commits entry %d of term %d by counting, as the leader of term %d",
			r.Group(), m.Index, r.Commit(), e.term, r.Term())
	}
}

// describeCopies lists the ledgers of an entry's members for a failure report.
func (ch *Checker) describeCopies(at applied, members []replica.Member) string {
	text := ""
	for i := range members {
		id := members[i].Server
		node := ch.servers[id]
		l := ch.ledgers.logs[ledgerKey{node, ch.disks[id], at.group}]
		text += fmt.Sprintf(" [node %d, learner %v", node, members[i].Learner)
		if l != nil {
			text += fmt.Sprintf(", base %d, %d entries", l.base, len(l.entries))
			if e := l.at(at.index); e != nil {
				text += fmt.Sprintf(", there with term %d, synced %v", e.term, e.synced)
			}
		}
		text += "]"
	}
	return text
}

// holds reports whether a member has an entry on disk. A wiped disk still counts, because its acknowledgement may arrive after the wipe.
func (ch *Checker) holds(at applied, term uint64, member replica.Member) bool {
	key := ledgerKey{ch.servers[member.Server], ch.disks[member.Server], at.group}
	l, gone := ch.ledgers.logs[key], ch.ledgers.dropped[key]
	return l != nil && l.holds(at.index, term) || gone != nil && gone.holds(at.index, term)
}

// copies counts the voters and how many of them have an entry on disk.
func (ch *Checker) copies(at applied, term uint64, members []replica.Member) (copies, voters int) {
	for i := range members {
		if members[i].Learner {
			continue
		}
		voters++
		if ch.holds(at, term, members[i]) {
			copies++
		}
	}
	return copies, voters
}
