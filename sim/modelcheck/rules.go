package modelcheck

import (
	"fmt"
	"math/bits"
	"slices"
)

func (m *model) fail(format string, args ...any) {
	if m.violation == "" {
		m.violation = fmt.Sprintf(format, args...)
	}
}

func hasPrefix(log, prefix []entry) bool {
	return len(log) >= len(prefix) && slices.Equal(log[:len(prefix)], prefix)
}

// majority reports whether most of the voters satisfy a condition.
func (m *model) majority(c *cluster, voters uint8, satisfies func(*local) bool) bool {
	n := 0
	for i, state := range c.servers {
		if voters&(1<<i) != 0 && satisfies(m.locals[state]) {
			n++
		}
	}
	return 2*n > bits.OnesCount8(voters)
}

// checkStep checks what a server has just done.
func (m *model) checkStep(c *cluster, server uint8, before *local) {
	l := m.locals[c.servers[server]]
	if l.violation != "" {
		m.fail("%s", l.violation)
	}
	if m.scope.Counts[Change] > 0 && before.leader && l.term == before.term && l.commit > before.commit {
		c.counted = before.voters
	}
	commits := len(l.applied) > int(c.applied)
	if m.scope.Counts[Rollback] > 0 {
		commits = l.leader && len(l.applied) > len(before.applied)
	}
	if commits {
		c.applied = uint8(len(l.applied))
		// A step that applies a membership change may commit under the old voters and under the new ones. And a leader with a slow
		// disk may commit an entry under the old voters, which a follower that already has the new ones is the first to apply.
		holds := func(other *local) bool { return hasPrefix(other.durable, l.applied) }
		if !m.majority(c, before.voters, holds) && !m.majority(c, l.voters, holds) && !m.majority(c, c.counted, holds) {
			m.fail("server %d applies entry %d, which no majority of the voters has on disk", server+1, c.applied)
		}
	}
	if l.promoted && len(m.locals[c.servers[servers-1]].durable) < int(l.changedAt) {
		m.fail("server %d promotes a learner that may not know that it is a member", server+1)
	}
	if l.settled && !before.settled && !m.majority(c, l.voters, func(other *local) bool { return other.durableCommit >= l.changedAt }) {
		m.fail("server %d reports the membership as settled, but a restart would make most voters forget it", server+1)
	}
}

// checkState checks the safety properties of Raft (thesis, figure 3.2), and that no command is carried out after it was reported as undone.
func (m *model) checkState(c *cluster) {
	if m.scope.Counts[Rollback] > 0 {
		return
	}
	for i, stateA := range c.servers {
		for j, stateB := range c.servers {
			switch a, b := &m.locals[stateA].view, &m.locals[stateB].view; {
			case a.undone != 0 && slices.ContainsFunc(b.applied, func(e entry) bool { return e.commands&a.undone != 0 }):
				m.fail("server %d applies a command that server %d reported as not carried out", j+1, i+1)
			case a.leader && a.term > b.term && !hasPrefix(a.durable, b.applied):
				m.fail("server %d leads term %d without an entry that server %d has applied", i+1, a.term, j+1)
			case i >= j: // The remaining rules are symmetric.
			case a.leader && b.leader && a.term == b.term:
				m.fail("servers %d and %d both lead term %d", i+1, j+1, a.term)
			case !hasPrefix(a.applied, b.applied) && !hasPrefix(b.applied, a.applied):
				m.fail("servers %d and %d have applied different entries", i+1, j+1)
			case !logsMatch(a.durable, b.durable):
				m.fail("the logs of servers %d and %d agree in the term of an entry, but differ up to it", i+1, j+1)
			}
		}
	}
}

// checkDurable checks that a majority has every applied entry on disk. It holds in every state only if the voters never change.
func (m *model) checkDurable(c *cluster) {
	for i, state := range c.servers {
		v := &m.locals[state].view
		if !m.majority(c, v.voters, func(other *local) bool { return hasPrefix(other.durable, v.applied) }) {
			m.fail("server %d has applied entry %d, which no majority of the voters has on disk", i+1, len(v.applied))
		}
	}
}

// logsMatch reports whether two logs are equal up to the last index at which their terms are equal.
func logsMatch(a, b []entry) bool {
	n := min(len(a), len(b))
	for n > 0 && a[n-1].term != b[n-1].term {
		n--
	}
	return slices.Equal(a[:n], b[:n])
}
