package replica

import (
	"cmp"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// Member is a replica of a group.
type Member = raftwire.Member

// outsidersMax bounds membership.outsiders.
const outsidersMax = 16

// membership tracks the members of a group as of the applied index, and the progress of a change.
type membership struct {
	self      uint64
	list      []Member // in ascending order of id; replaced, never modified
	index     uint64   // of the entry, snapshot or checkpoint that list comes from
	sole      bool     // this replica is the only member
	soleVoter bool     // this replica is the only voter

	// outsiders are recent senders that are not in list, such as a leader that joined by an entry which this replica lacks.
	outsiders []Member

	pending   uint64 // index of a change that is appended and not yet applied, or 0
	unsynced  int    // pending writes that record the commit of a change
	settledBy uint64 // on a leader: the first entry that was sent with a commit index that covers the last change
}

func indexOf(members []Member, id uint64) int {
	return slices.IndexFunc(members, func(m Member) bool { return m.ID == id })
}

func (s *membership) find(id uint64) (Member, bool) {
	if i := indexOf(s.list, id); i >= 0 {
		return s.list[i], true
	}
	return Member{}, false
}

func (s *membership) voters() int {
	n := 0
	for _, m := range s.list {
		if !m.Learner {
			n++
		}
	}
	return n
}

// set replaces the members with those as of index.
func (s *membership) set(members []Member, index uint64) {
	s.list, s.index = members, index
	self, ok := s.find(s.self)
	s.soleVoter = ok && !self.Learner && s.voters() == 1
	s.sole = ok && len(members) == 1
	s.outsiders = slices.DeleteFunc(s.outsiders, func(m Member) bool { return indexOf(members, m.ID) >= 0 })
}

// validate rejects a change that does not fit the members or that removes the last voter.
func (s *membership) validate(c Change) error {
	m, known := s.find(c.Member.ID)
	switch {
	case Joint(s.list) != (c.Kind == LeaveJoint || c.Kind == MergeJoint):
		return fmt.Errorf("%w: a joint configuration allows no change but its end, and nothing else can be ended", ErrChange)
	case c.Kind == EnterJoint:
		return validateJoint(s.list, c)
	case c.Kind == AddLearner && c.Member.Standing == raftwire.Standby:
		if !known || !m.Joining() {
			return fmt.Errorf("%w: %d is not a learner, or is on standby already", ErrChange, c.Member.ID)
		}
	case c.Kind == AddLearner && (known || !raftwire.ValidID(c.Member.ID) || len(s.list) >= raftwire.MembersMax):
		return fmt.Errorf("%w: %d can not be added to %d members", ErrChange, c.Member.ID, len(s.list))
	case c.Kind == Promote && (!known || !m.Learner):
		return fmt.Errorf("%w: %d is not a learner", ErrChange, c.Member.ID)
	case c.Kind == Remove && (!known || !m.Learner && s.voters() == 1):
		return fmt.Errorf("%w: %d is not a member, or is the only voter", ErrChange, c.Member.ID)
	}
	return nil
}

// apply applies the change that was committed at index.
func (s *membership) apply(c Change, index uint64) {
	switch c.Kind {
	case EnterJoint:
		s.set(enterJoint(s.list, c), index)
		return
	case LeaveJoint, MergeJoint:
		s.set(leaveJoint(s.list, c.Kind), index)
		return
	}
	m := c.Member
	members := slices.DeleteFunc(slices.Clone(s.list), func(o Member) bool { return o.ID == m.ID })
	if c.Kind != Remove {
		if m.Learner = c.Kind == AddLearner; !m.Learner {
			m.Standing = raftwire.Regular
		}
		at, _ := slices.BinarySearchFunc(members, m.ID, func(o Member, id uint64) int { return cmp.Compare(o.ID, id) })
		members = slices.Insert(members, at, m)
	}
	s.set(members, index)
}

// noteAppended updates pending for entries that are added to the log.
func (s *membership) noteAppended(entries []*pb.Entry) {
	if len(entries) > 0 && entries[0].GetIndex() <= s.pending {
		s.pending = 0 // overwritten by another leader
	}
	for _, e := range entries {
		if e.GetType() != pb.EntryNormal {
			s.pending = e.GetIndex()
		}
	}
}

func (s *membership) noteApplied(index uint64) {
	if index >= s.pending {
		s.pending = 0
	}
}

// noteSender remembers the server of a sender that is not a member, so that it can be answered.
func (s *membership) noteSender(id uint64, server ident.Server) {
	if indexOf(s.list, id) >= 0 {
		return
	}
	if i := indexOf(s.outsiders, id); i >= 0 {
		s.outsiders[i].Server = server
		return
	}
	if len(s.outsiders) >= outsidersMax {
		shift(&s.outsiders)
	}
	s.outsiders = append(s.outsiders, Member{ID: id, Server: server})
}

// locate returns the member or recent sender with the given id.
func (s *membership) locate(id uint64) (Member, bool) {
	if i := indexOf(s.outsiders, id); i >= 0 {
		return s.outsiders[i], true
	}
	return s.find(id)
}

// confState converts members to Raft's representation.
func confState(members []Member) *pb.ConfState {
	cs := &pb.ConfState{}
	joint := Joint(members)
	for _, m := range members {
		switch {
		case m.Learner:
			cs.Learners = append(cs.Learners, m.ID)
		case m.Standing == raftwire.Outgoing:
			cs.LearnersNext = append(cs.LearnersNext, m.ID)
		default:
			cs.Voters = append(cs.Voters, m.ID)
		}
		if joint && !m.Learner && m.Standing != raftwire.Incoming {
			cs.VotersOutgoing = append(cs.VotersOutgoing, m.ID)
		}
	}
	return cs
}
