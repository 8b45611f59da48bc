package replica

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"weir/model/fields"
	"weir/node/replica/raftwire"
	"weir/spec/assert"
)

// ChangeKind is the kind of a membership change.
type ChangeKind uint8

// The kinds of changes. The values are stored in the log.
const (
	// AddLearner adds a member without a vote, or puts a learner on standby.
	AddLearner ChangeKind = 1
	// Promote turns a learner into a voter.
	Promote ChangeKind = 2
	// Remove removes a member.
	Remove ChangeKind = 3

	// EnterJoint begins a joint configuration (joint.go). This kind and those below need rules.VotesFollowZones.
	EnterJoint ChangeKind = 4
	// LeaveJoint ends the joint configuration. Its outgoing voters become learners on standby.
	LeaveJoint ChangeKind = 5
	// MergeJoint ends the joint configuration during a rescue. All its voters keep their votes, because any of them may be the last one.
	MergeJoint ChangeKind = 6
)

// Change is one membership change.
type Change struct {
	Kind   ChangeKind
	Member Member
	// Switched are the learners that gain a vote by EnterJoint and the voters that lose theirs, in ascending order of id.
	Switched []Member
}

func (c Change) toRaft() *pb.ConfChangeV2 {
	kind := pb.ConfChangeAddNode
	switch c.Kind {
	case AddLearner:
		kind = pb.ConfChangeAddLearnerNode
	case Remove:
		kind = pb.ConfChangeRemoveNode
	case EnterJoint:
		cc := switchVotes(c.Switched)
		cc.Context = raftwire.AppendMembers([]byte{byte(c.Kind)}, c.Switched)
		return cc
	case LeaveJoint:
		return &pb.ConfChangeV2{Context: []byte{byte(c.Kind)}}
	case MergeJoint:
		// The rescuer's Raft has merged its configuration already, and would refuse a change that ends a joint one.
		return &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{}}, Context: []byte{byte(c.Kind)}}
	}
	return &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(c.Member.ID)}},
		Context: raftwire.AppendMember([]byte{byte(c.Kind)}, &c.Member),
	}
}

// ParseChange decodes the data of an entry that changes the membership. The error wraps raftwire.ErrMembers.
func ParseChange(data []byte) (Change, error) {
	_, c, err := parseChange(data)
	return c, err
}

func parseChange(data []byte) (*pb.ConfChangeV2, Change, error) {
	cc := new(pb.ConfChangeV2)
	if err := proto.Unmarshal(data, cc); err != nil {
		return nil, Change{}, fmt.Errorf("%w: a change in %d bytes: %w", raftwire.ErrMembers, len(data), err)
	}
	in := fields.NewReader(cc.GetContext())
	c := Change{Kind: ChangeKind(in.Byte())}
	var err error
	switch c.Kind {
	case AddLearner, Promote, Remove:
		c.Member = raftwire.ReadMember(&in)
	case EnterJoint:
		c.Switched, err = raftwire.ParseMembers(cc.GetContext()[1:])
	case LeaveJoint, MergeJoint:
	default:
		in.Fail()
	}
	if in.Failed() || err != nil {
		return nil, Change{}, fmt.Errorf("%w: a change of kind %d in %d bytes", raftwire.ErrMembers, c.Kind, len(data))
	}
	return cc, c, nil
}

// Errors of ChangeMembers.
var (
	ErrNotLeader = errors.New("this replica does not lead its group")
	// ErrChangePending is also returned if the learner to be promoted lacks the previous change.
	ErrChangePending = errors.New("the previous membership change is not applied yet")
	ErrChange        = errors.New("invalid membership change")
)

// Members returns the members as of the applied index, in ascending order of id. The slice is immutable.
func (r *Replica) Members() []Member { return r.members.list }

// Member returns the member with the given Raft id.
func (r *Replica) Member(id uint64) (Member, bool) { return r.members.find(id) }

// Votes reports whether this replica is a voter, as of the applied index.
func (r *Replica) Votes() bool {
	m, ok := r.Member(r.config.ID)
	return ok && !m.Learner
}

// Joined reports whether this replica is a voter or on standby, as of the applied index.
func (r *Replica) Joined() bool {
	m, ok := r.Member(r.config.ID)
	return ok && !m.Joining()
}

// OnStandby reports whether this replica is a learner that has caught up once, and waits for no vote.
func (r *Replica) OnStandby() bool { return r.Joined() && !r.Votes() }

// MembersSettled reports whether this leader and a majority of the voters would know the current membership after a restart. Only
// then may a removed replica be deleted; until then the others might need its vote.
func (r *Replica) MembersSettled() bool {
	if !r.Serving() || r.members.unsynced > 0 || r.members.pending != 0 {
		return false
	}
	if Joint(r.members.list) {
		return false
	}
	have := 0
	r.node.WithProgress(func(_ uint64, typ raft.ProgressType, p tracker.Progress) {
		// An entry becomes durable together with the commit index that it was sent with.
		if typ == raft.ProgressTypePeer && p.Match >= r.members.settledBy {
			have++
		}
	})
	return have > r.members.voters()/2
}

// ChangeMembers proposes a membership change; Sink.Members reports when it is applied. Changes are made one at a time (Raft thesis,
// chapter 4). The error is ErrNotLeader or ErrChangePending, or wraps ErrChange.
func (r *Replica) ChangeMembers(c Change, sink Sink) error {
	switch {
	case !r.Serving():
		return ErrNotLeader
	case r.members.pending != 0:
		return ErrChangePending
	case r.config.Volatile:
		return fmt.Errorf("%w: the log of the group is kept in memory", ErrChange)
	case c.Kind >= EnterJoint && (c.Kind == MergeJoint) != r.Rescue.Active():
		return fmt.Errorf("%w: a rescue can only merge a joint configuration, and nothing else may do that", ErrChange)
	}
	if err := r.members.validate(c); err != nil {
		return err
	}
	uninformed := func(m Member) bool { return m.Learner && !r.knowsMembers(m.ID) }
	if c.Kind == Promote && !r.knowsMembers(c.Member.ID) || slices.ContainsFunc(c.Switched, uninformed) {
		return ErrChangePending
	}
	r.Wake(sink)
	if err := r.node.ProposeConfChange(c.toRaft()); err != nil {
		return ErrChangePending // leadership is being transferred
	}
	r.members.pending = r.last + 1
	r.Advance(sink)
	return nil
}

// knowsMembers reports whether a member has the last membership change in its log. A learner that was removed and added again may
// still consider itself removed; as a voter it would tell candidates that they do not need its vote.
func (r *Replica) knowsMembers(id uint64) bool {
	p, ok := r.Progress(id)
	return ok && p.Match >= r.members.index
}

// applyChange applies a committed membership change.
func (r *Replica) applyChange(e *pb.Entry, sink Sink) {
	cc, change, err := parseChange(e.GetData())
	assert.True(err == nil, "a committed membership change can be decoded", e.GetIndex())
	r.Rescue.applyChange(change, cc, e.GetIndex())
	if change.Kind == Remove && change.Member.ID == r.transfer.successor {
		r.transfer = leaderTransfer{} // no timeout would end it if this leaves a sole member, which does not tick
	}
	r.Reads.membersChanged()
	r.Checkpoints.membersDirty = true

	// Make the commit index durable, or a restarted member could wait for the votes of replicas that no longer exist. An empty entry
	// carries it to the followers.
	if r.leader {
		r.members.settledBy = r.last + 1
		// Raft refuses if leadership is moving, or was lost while this entry was postponed. Then the next leader's first entry carries the
		// commit index, or that of retrySettling if this replica stays the leader.
		_ = r.node.Propose(nil)
	}
	r.writer.submit(r.writer.write(), pendingAppend{commitsMembers: true})
	r.members.unsynced++
	sink.Members(r)
}

// retrySettling proposes the empty entry of applyChange again, if Raft has refused it during a leadership transfer that then failed.
// Otherwise the membership of an idle group would not be settled until its next write.
func (r *Replica) retrySettling() {
	refused := r.leader && r.members.settledBy > r.last
	if refused && !r.Transferring() {
		_ = r.node.Propose(nil) // the next tick tries again
	}
}

// adviseCandidate tells a candidate that this replica's removal is committed, if that leaves the candidate as the only voter.
// Otherwise it would wait forever for this replica's vote, which is refused if this log is longer. The message is an empty append
// after a committed entry, so only a candidate that has that entry accepts it.
func (r *Replica) adviseCandidate(m *pb.Message, sink Sink) {
	applied := r.applier.raftIndex
	if m.GetType() != pb.MsgPreVote && m.GetType() != pb.MsgVote || applied == 0 || r.leader {
		return
	}
	voter, ok := r.Member(m.GetFrom())
	if _, member := r.Member(r.config.ID); member || !ok || voter.Learner || r.members.voters() != 1 {
		return
	}
	term, err := r.log.Term(applied)
	if err != nil {
		return
	}
	r.send(&pb.Message{Type: pb.MsgApp.Enum(), To: m.From, From: new(r.config.ID), Term: new(r.term),
		Index: new(applied), LogTerm: new(term), Commit: new(applied)}, sink)
}

// HasMember reports whether the member with the Raft id is among the members.
func HasMember(members []Member, id uint64) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return m.ID == id })
}
