package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/replica/internal/raftlog"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// Rescue lets a replica lead a group whose majority is lost. Between Begin and End, Raft treats the members on lost servers as learners, and
// their messages are dropped. The logged membership is unchanged; the owner removes them with ChangeMembers. A restart ends the rescue.
//
// A standby can rescue a group too. Raft then treats it as a voter, and the owner has to promote it before it removes anybody.
type Rescue struct {
	node      *raftNode
	log       *raftlog.Log
	members   *membership
	survivors []ident.Server // nil outside a rescue
}

// Begin gives up all servers but the survivors, and with them Raft's guarantee for entries that only they have. The replica must be a
// voter or standby with the most recent log of the survivors, and no other replica may be rescuing the group.
func (r *Rescue) Begin(survivors []ident.Server) {
	r.survivors = survivors
	r.ignoreLost()
}

// End returns to the logged membership.
func (r *Rescue) End() {
	if r.overrides() {
		r.restore(r.effective())
	}
	r.survivors = nil
}

// Active reports whether a rescue is in progress.
func (r *Rescue) Active() bool { return r.survivors != nil }

// Rescuing is Rescue.Active.
func (r *Replica) Rescuing() bool { return r.Rescue.Active() }

// EffectiveMembers is like Members, but during a rescue the lost members are learners, and this replica is a voter.
func (r *Replica) EffectiveMembers() []Member {
	if !r.Rescue.Active() {
		return r.members.list
	}
	return r.Rescue.effective()
}

func (r *Rescue) effective() []Member {
	members := slices.Clone(r.members.list)
	for i := range members {
		switch m := &members[i]; {
		case r.lost(m.Server):
			m.Learner = true
		case m.ID == r.members.self && m.Learner:
			m.Learner, m.Standing = false, raftwire.Regular
		}
	}
	return members
}

// LastEntry returns the term and index of the newest durable entry, by which survivors compare their logs.
func (r *Rescue) LastEntry() (term, index uint64) {
	term, _ = r.log.Term(r.log.Last()) // known even if the entry is compacted
	return term, r.log.Last()
}

// overrides reports whether Raft's configuration is the effective one, and not the logged one. That is not so if a change from before the
// rescue has removed this replica and left no surviving voter.
func (r *Rescue) overrides() bool {
	return r.Active() && slices.ContainsFunc(r.effective(), func(m Member) bool { return !m.Learner })
}

// ignoreLost takes Raft from the logged configuration to the effective one, which is never joint.
func (r *Rescue) ignoreLost() {
	if !r.overrides() {
		return
	}
	if Joint(r.members.list) {
		r.node.mergeJoint(r.members.list)
	}
	r.node.reconfigure(r.members.list, r.effective())
}

// restore takes Raft from an effective configuration to the logged one.
func (r *Rescue) restore(effective []Member) {
	r.node.reconfigure(effective, r.members.list)
	if Joint(r.members.list) {
		r.node.splitJoint(r.members.list)
	}
}

// applyChange applies a committed change to the members and to Raft, whether or not a rescue is in progress. cc is Raft's form of it.
func (r *Rescue) applyChange(c Change, cc *pb.ConfChangeV2, index uint64) {
	if !r.overrides() {
		if c.Kind == MergeJoint {
			r.node.mergeJoint(r.members.list)
		} else {
			r.node.ApplyConfChange(cc)
		}
		r.members.apply(c, index)
		r.ignoreLost()
		return
	}

	// Raft goes straight to the next effective configuration. The logged one could take the rescuer's vote for a moment, and so depose it.
	before := r.effective()
	r.members.apply(c, index)
	if r.overrides() {
		r.node.reconfigure(before, r.effective())
	} else {
		r.restore(before)
	}
}

// reconfigure takes Raft from one configuration to another, and treats neither as joint. New voters come first, so that there always is one.
func (n *raftNode) reconfigure(from, to []Member) {
	change := func(kind ChangeKind, m Member) { n.ApplyConfChange(Change{Kind: kind, Member: m}.toRaft()) }
	differs := func(m Member) bool {
		i := indexOf(from, m.ID)
		return i < 0 || from[i].Learner != m.Learner
	}

	for _, m := range to {
		if !m.Learner && differs(m) {
			change(Promote, m)
		}
	}
	for _, m := range to {
		if m.Learner && differs(m) {
			change(AddLearner, m)
		}
	}
	for _, m := range from {
		if !HasMember(to, m.ID) {
			change(Remove, m)
		}
	}
}

// drops reports whether a rescue ignores a message: it comes from a lost server, or is a snapshot, which would replace Raft's
// configuration.
func (r *Rescue) drops(server ident.Server, m *pb.Message) bool {
	return r.Active() && (r.lost(server) || m.GetType() == pb.MsgSnap)
}

func (r *Rescue) lost(server ident.Server) bool {
	return r.Active() && !slices.Contains(r.survivors, server)
}
