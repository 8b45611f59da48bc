package invariant

import (
	"slices"

	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// Raft promises that any two decisions of a group share a voter. So a decision needs more than half of the voters, and in a joint
// configuration more than half of the old voters as well as more than half of the new ones (Raft thesis, section 4.3). The checkers have
// their own copy of this rule, because they could not notice a bug in a function that they shared with the server.

// isQuorum reports whether the members for which agrees is true can elect a leader and commit an entry.
func isQuorum(members []replica.Member, agrees func(replica.Member) bool) bool {
	majorityWithout := func(absent raftwire.Standing) bool {
		voters, agreeing := 0, 0
		for _, m := range members {
			if m.Learner || m.Standing == absent {
				continue
			}
			voters++
			if agrees(m) {
				agreeing++
			}
		}
		return agreeing > voters/2
	}
	return majorityWithout(raftwire.Incoming) && majorityWithout(raftwire.Outgoing)
}

// hasVoter reports whether matches is true for a voter of either set.
func hasVoter(members []replica.Member, matches func(replica.Member) bool) bool {
	return slices.ContainsFunc(members, func(m replica.Member) bool { return !m.Learner && matches(m) })
}

// isJoint reports whether the old and the new voters differ.
func isJoint(members []replica.Member) bool {
	return hasVoter(members, func(m replica.Member) bool { return m.Standing == raftwire.Incoming || m.Standing == raftwire.Outgoing })
}

// The states of a server that faults meet only if a scenario sees to it.
const (
	JointStream    = "a stream in a joint configuration"
	JointCatalog   = "the catalog in a joint configuration"
	CatalogStandby = "a standby of the catalog"
)

// RareStates returns those of the states above that the server is in.
func (m *Monitor) RareStates() (states []string) {
	if m.Node == nil {
		return nil
	}
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		own, _ := r.Member(r.ID())
		switch joint := isJoint(r.Members()); {
		case joint && group == CatalogGroup:
			states = append(states, JointCatalog)
		case joint:
			states = append(states, JointStream)
		case group == CatalogGroup && own.Standing == raftwire.Standby:
			states = append(states, CatalogStandby)
		}
	})
	return states
}

// Members returns the members of a group as its leader knows them, or nil if it has no leader.
func (ch *Checker) Members(group ident.Group) []replica.Member {
	if at := ch.Leader(group); at >= 0 {
		return ch.raft.seen[at][group].members
	}
	return nil
}
