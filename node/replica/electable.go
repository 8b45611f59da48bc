package replica

import (
	"math"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft assumes that no disk goes back in time. One that is restored from a snapshot does: its replica may take itself for the only voter,
// or elect a leader with another one like it, although a third has committed much more. Only the owner can know better, from other servers.

// Position identifies an entry of a log.
type Position struct{ Term, Index uint64 }

// Before reports whether a log that ends at p is less up to date than one that ends at other (Raft, section 5.4.1).
func (p Position) Before(other Position) bool {
	return p.Term < other.Term || p.Term == other.Term && p.Index < other.Index
}

// History is what the owner knows of a group beyond the replica's own log.
type History interface {
	// Electable reports whether a candidate whose log ends at last may get this replica's support. That may be the replica itself.
	Electable(last Position) bool
	// FirstTerm returns the lowest term from which the replica may start an election. Lower ones may have had leaders that it has forgotten.
	FirstTerm() uint64
	// Dispensable reports whether the other voters are a working majority, and so can replace this replica.
	Dispensable() bool
}

// Last returns the position of the newest durable entry.
func (r *Replica) Last() Position {
	term, index := r.Rescue.LastEntry()
	return Position{term, index}
}

// Committed returns the position of the newest entry that is known to be committed, and is durable or applied here.
func (r *Replica) Committed() Position {
	index := min(r.commit, r.log.Last())
	if term, err := r.log.Term(index); err == nil && index > r.applier.index() && len(r.writer.pending) == 0 {
		return Position{term, index}
	}
	mark := r.Applied()
	return Position{mark.Term, mark.Index}
}

// SoleVoter reports whether this replica is the only voter, as of the applied index.
func (r *Replica) SoleVoter() bool { return r.members.soleVoter }

func (r *Replica) electable(last Position) bool {
	return r.config.History == nil || r.Rescue.Active() || r.config.History.Electable(last)
}

// obstructs reports whether m, sent or received, opens the campaign of a candidate that is not electable.
func (r *Replica) obstructs(m *pb.Message) bool {
	return m.GetType() == pb.MsgPreVote && !r.electable(Position{m.GetLogTerm(), m.GetIndex()})
}

// skipForgottenTerms moves on to History.FirstTerm, and reports whether that was ahead.
func (r *Replica) skipForgottenTerms() bool {
	if r.config.History == nil || r.leaderID != 0 {
		return false
	}
	first := r.config.History.FirstTerm()
	if first <= r.term {
		return false
	}
	r.enterTerm(first)
	return true
}

// enterTerm makes the replica a follower without a leader in a later term.
func (r *Replica) enterTerm(term uint64) {
	_ = r.node.Step(&pb.Message{Type: pb.MsgForgetLeader.Enum(), Term: &term}) // fails only for responses and local messages
}

// forgot handles the proof that the log lacks entries which the replica has acknowledged to the leader of term.
func (r *Replica) forgot(term uint64, err error, sink Sink) {
	switch {
	case r.config.History == nil || r.config.History.Dispensable():
		r.Fail(err)
	case r.electable(Position{Term: math.MaxUint64}):
		// Nobody could replace it. The next term voids both its vote and what the leader believes of its log.
		r.Wake(sink)
		r.enterTerm(term + 1)
		r.Advance(sink)
	}
}
