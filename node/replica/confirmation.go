package replica

import (
	"slices"

	"weir/spec/ident"
)

// A round (reads.go) proves that a majority was still in the leader's term at some time after a read began. If the read's client is
// connected to a follower, the round asks that follower for what it could have said when it forwarded the request. So the follower adds
// its term to the request, as a Confirmation. With up to three voters, the leader then needs no round:
//
//  1. The follower was in term T when it forwarded the request, and the leader is in term T when it takes the request. Both moments come
//     after the read began, because the request itself has caused them. No clock is involved, and the request may be delayed for any time.
//  2. A replica that has voted in a term never returns to an earlier one, because a vote is durable before it counts. So when the read
//     began, neither of the two had voted in a term after T.
//  3. The two are a majority, so every election needs the vote of one of them. No later leader had been elected when the read began.
//  4. The leader has applied an entry of term T. So its commit index covers every write that was acknowledged before the read began, and
//     serves as the read index.
//
// Step 1 holds only for the request that has carried the confirmation. Any other read may have begun after the follower left term T. That
// is why a confirmation is an argument of one read, and no state of the replica.
//
// A confirmation says nothing about the present: the leader may have been replaced while the request was under way. So it extends no
// lease, and ReadQuorum and ReadCommitted, whose callers go on to act as the leader, take none.

// Confirmation says that a follower was in a term after a certain read had begun. The zero value confirms nothing.
type Confirmation struct {
	Group   ident.Group
	Replica uint64 // the follower's Raft id
	Term    uint64
}

// orderedReads is the number of pending reads that ReadConfirmed looks through. If there are more, many reads share each round anyway.
const orderedReads = 64

// Confirm returns the confirmation for a read that has reached this server, and that is now forwarded to the leader. ok is false if the
// replica cannot give one.
func (r *Replica) Confirm() (c Confirmation, ok bool) {
	follows := !r.leader && r.leaderID != 0
	if !follows || !r.trustsTerm() {
		return Confirmation{}, false
	}
	return Confirmation{Group: r.config.Group, Replica: r.config.ID, Term: r.term}, true
}

// ReadConfirmed is Reads.ReadIn for a request that a follower has forwarded together with c. It saves the round if c is proof enough.
func (r *Replica) ReadConfirmed(c Confirmation, scope Scope, done func(ok bool)) {
	rd := r.Reads.inScope(scope, done)

	// A round takes no longer than the commit of a batch. And if this leader has been replaced, the batch's commands are repeated at the
	// next leader, so the read should ask that leader too.
	awaitsBatch := rd.after != 0
	if r.provesLeadership(c) && !awaitsBatch && !r.Reads.mayAwaitRound(scope.Client) {
		rd.confirmed = true
		rd.index = r.commit
	}
	r.Reads.add(rd)
}

// trustsTerm reports whether the replica's term may stand in for its part in a round. A stopped replica may have lost votes. During
// Advance, Raft may be ahead of status. A rescue counts other majorities than those of the members.
func (r *Replica) trustsTerm() bool { return r.broken == nil && !r.advancing && !r.Rescue.Active() }

// provesLeadership reports whether this replica and the sender of c are a majority in the term that this replica leads.
func (r *Replica) provesLeadership(c Confirmation) bool {
	ownTerm := c.Group == r.config.Group && c.Term == r.term
	if !ownTerm || !r.serving || !r.trustsTerm() {
		return false
	}
	if r.members.pending != 0 || Joint(r.members.list) {
		return false // other replicas may count the new members already
	}

	follower, known := r.Member(c.Replica)
	twoVoters := known && !follower.Learner && follower.ID != r.config.ID && r.Votes()
	twoAreMajority := r.members.voters() <= 3
	return twoVoters && twoAreMajority
}

// mayAwaitRound reports whether an earlier read of a client may still wait for a round. A confirmed read would overtake it. A read of an
// unknown client may be anybody's.
func (q *Reads) mayAwaitRound(client uint64) bool {
	if len(q.queue) > orderedReads {
		return true
	}
	return slices.ContainsFunc(q.queue, func(rd read) bool {
		sameClient := rd.client == client || rd.client == 0 || client == 0
		return sameClient && !rd.confirmed
	})
}
