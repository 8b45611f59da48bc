package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/replica/internal/raftlog"
	"weir/spec/ident"
)

// Rescue lets a replica lead a group whose majority is lost. Between Begin and End, Raft treats the members on lost servers as learners, and
// their messages are dropped. The logged membership is unchanged; the owner removes them with ChangeMembers. A restart ends the rescue.
type Rescue struct {
	node      *raftNode
	log       *raftlog.Log
	members   *membership
	survivors []ident.Server // nil outside a rescue
}

// Begin gives up all servers but the survivors, and with them Raft's guarantee for entries that only they have. The replica must be a
// surviving voter with the most recent log of the survivors, and no other replica may be rescuing the group.
func (r *Rescue) Begin(survivors []ident.Server) {
	r.survivors = survivors
	r.ignoreLost()
}

// End returns to the logged membership.
func (r *Rescue) End() {
	r.countLost()
	r.survivors = nil
}

// Active reports whether a rescue is in progress.
func (r *Rescue) Active() bool { return r.survivors != nil }

// Rescuing is Rescue.Active.
func (r *Replica) Rescuing() bool { return r.Rescue.Active() }

// EffectiveMembers is like Members, but during a rescue the lost members are learners.
func (r *Replica) EffectiveMembers() []Member {
	if !r.Rescue.Active() {
		return r.members.list
	}
	members := slices.Clone(r.members.list)
	for i, m := range members {
		members[i].Learner = m.Learner || r.Rescue.lost(m.Server)
	}
	return members
}

// LastEntry returns the term and index of the newest durable entry, by which survivors compare their logs.
func (r *Rescue) LastEntry() (term, index uint64) {
	term, _ = r.log.Term(r.log.Last()) // known even if the entry is compacted
	return term, r.log.Last()
}

// overrides reports whether Raft's configuration differs from the logged one. That is not so if a change from before the rescue has removed
// the last surviving voter.
func (r *Rescue) overrides() bool {
	return r.Active() && slices.ContainsFunc(r.members.list, func(m Member) bool { return !m.Learner && !r.lost(m.Server) })
}

// ignoreLost makes the surviving voters the only ones, in Raft's configuration only.
func (r *Rescue) ignoreLost() {
	if !r.overrides() {
		return
	}
	if Joint(r.members.list) {
		r.node.mergeJoint(r.members.list)
	}
	r.changeLostVoters(AddLearner)
}

// countLost undoes ignoreLost.
func (r *Rescue) countLost() {
	if !r.overrides() {
		return
	}
	r.changeLostVoters(Promote)
	if Joint(r.members.list) {
		r.node.splitJoint(r.members.list)
	}
}

func (r *Rescue) changeLostVoters(kind ChangeKind) {
	for _, m := range r.members.list {
		if !m.Learner && r.lost(m.Server) {
			r.node.ApplyConfChange(Change{Kind: kind, Member: m}.toRaft())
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
