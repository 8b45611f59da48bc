package replica

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/replica/raftwire"
)

// Changing one voter at a time leads through configurations that survive less than those at both ends. A group with one voter in each of
// three zones has four voters while it moves a replica within a zone, and would stop if that zone failed.
//
// Joint consensus (Raft thesis, section 4.3) changes several votes at once. From EnterJoint until LeaveJoint, every decision needs a
// majority of the old voters and a majority of the new ones, so the group survives each failure that both sets survive. Meanwhile the
// members of both sets count as voters, and their Standing says to which set they belong. No other change is possible in between.

// Joint reports whether the members are in a joint configuration.
func Joint(members []Member) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return m.Standing == raftwire.Incoming || m.Standing == raftwire.Outgoing })
}

// Quorum reports whether the voters for which counts is true can elect a leader and commit entries.
func Quorum(members []Member, counts func(Member) bool) bool {
	// Each margin is the number of voters that count, less the number of those that do not.
	var oldMargin, newMargin int
	for _, m := range members {
		if m.Learner {
			continue
		}
		weight := -1
		if counts(m) {
			weight = 1
		}
		if m.Standing != raftwire.Incoming {
			oldMargin += weight
		}
		if m.Standing != raftwire.Outgoing {
			newMargin += weight
		}
	}
	return oldMargin > 0 && newMargin > 0
}

// enterJoint returns the members after an EnterJoint.
func enterJoint(members []Member, c Change) []Member {
	members = slices.Clone(members)
	for i := range members {
		switch m := &members[i]; {
		case !HasMember(c.Switched, m.ID):
		case m.Learner:
			m.Learner, m.Standing = false, raftwire.Incoming
		default:
			m.Standing = raftwire.Outgoing
		}
	}
	return members
}

// leaveJoint returns the members after a LeaveJoint or a MergeJoint.
func leaveJoint(members []Member, kind ChangeKind) []Member {
	members = slices.Clone(members)
	for i := range members {
		switch m := &members[i]; {
		case m.Standing == raftwire.Outgoing && kind == LeaveJoint:
			m.Learner, m.Standing = true, raftwire.Standby
		case !m.Learner:
			m.Standing = raftwire.Regular
		}
	}
	return members
}

// validateJoint rejects an EnterJoint that does not fit the members.
func validateJoint(members []Member, c Change) error {
	for i, m := range c.Switched {
		if !slices.Contains(members, m) || i > 0 && c.Switched[i-1].ID >= m.ID {
			return fmt.Errorf("%w: %d is not a member of that kind, or is out of order", ErrChange, m.ID)
		}
	}
	// A demoted voter may be the only one to know that the joint configuration has ended. It then neither campaigns nor, if its log is
	// the longest, votes for anybody. So the others must be able to do without it.
	stays := func(m Member) bool { return m.Standing == raftwire.Regular }
	if len(c.Switched) == 0 || !Quorum(enterJoint(members, c), stays) {
		return fmt.Errorf("%w: a joint change has to switch some votes, and to leave a majority as it is", ErrChange)
	}
	return nil
}

// switchVotes returns Raft's form of an EnterJoint.
func switchVotes(switched []Member) *pb.ConfChangeV2 {
	cc := &pb.ConfChangeV2{Transition: pb.ConfChangeTransitionJointExplicit.Enum()}
	for _, m := range switched {
		kind := pb.ConfChangeAddLearnerNode
		if m.Learner {
			kind = pb.ConfChangeAddNode
		}
		cc.Changes = append(cc.Changes, &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: new(m.ID)})
	}
	return cc
}

// mergeJoint replaces the joint configuration of Raft with one in which the members of both sets vote.
func (n *raftNode) mergeJoint(members []Member) {
	n.ApplyConfChange(Change{Kind: LeaveJoint}.toRaft())
	for _, m := range members {
		if m.Standing == raftwire.Outgoing {
			n.ApplyConfChange(Change{Kind: Promote, Member: m}.toRaft())
		}
	}
}

// splitJoint undoes mergeJoint.
func (n *raftNode) splitJoint(members []Member) {
	var switched []Member
	for _, m := range members {
		switch m.Standing {
		case raftwire.Incoming:
			n.ApplyConfChange(Change{Kind: AddLearner, Member: m}.toRaft())
			m.Learner = true
			switched = append(switched, m)
		case raftwire.Outgoing:
			switched = append(switched, m)
		}
	}
	n.ApplyConfChange(switchVotes(switched))
}
