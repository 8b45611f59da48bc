package invariant

import (
	"weir/node/replica"
	"weir/spec/ident"
)

// A single server has no rival in an election and no follower, so only a part of Raft's rules applies to it. This file checks that part,
// and ledger.go checks its log like any other. Nothing is recorded in raftState, because the checks of clients tolerate anomalies after an
// election, and a single server has no such excuse.

// soleState is the state of a single server's replica after the previous step.
type soleState struct {
	replica               *replica.Replica
	term, commit, applied uint64
}

// inspectSingleServer checks the replicas that the step has changed.
func (m *Monitor) inspectSingleServer() {
	position := 0
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if position == len(m.soleStates) {
			m.soleStates = append(m.soleStates, soleState{})
		}
		now := soleState{replica: r, term: r.Term(), commit: r.Commit(), applied: r.Machine().Applied()}
		if before := m.soleStates[position]; now != before && !m.checker.hidden(group) {
			m.inspectSoleVoter(before, now)
			m.soleStates[position] = now
		}
		position++
	})
}

// inspectSoleVoter checks that a replica does not go back, applies only committed entries, and commits only durable entries.
func (m *Monitor) inspectSoleVoter(before, now soleState) {
	ch, r, group := m.checker, now.replica, now.replica.Group()
	wentBack := now.term < before.term || now.commit < before.commit || now.applied < before.applied
	if wentBack && before.replica == r {
		ch.Violate("goes-back", "group %d: term %d, commit %d and state %d came after %d, %d and %d",
			group, now.term, now.commit, now.applied, before.term, before.commit, before.applied)
	}
	if now.applied > now.commit {
		ch.Violate("applied-before-commit", "group %d: the server applies entry %d, and has committed only %d", group, now.applied, now.commit)
	}

	// Until the replica serves, it commits recovered entries. The ledger does not know which unfinished writes have survived a crash.
	if !r.Serving() || r.Volatile() {
		return
	}
	l, index := m.ledger(group), now.commit
	if persistsAsync(r) {
		index = l.lastBinding(index)
	}
	if e := l.at(index); e != nil && !e.synced {
		// The run continues, because a message that a crash loses would be the better report.
		ch.Defer("committed-before-durable", "group %d: the server commits entry %d of term %d, which is not on its disk", group, index, e.term)
	}
}
