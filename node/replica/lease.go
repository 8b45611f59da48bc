package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/event"
)

// A ReadIndex round costs each read a round trip to a majority (see reads.go). A lease lets a leader answer reads without a round.
//
// A follower that has heard from its leader grants no vote for an election timeout. So a majority that answers a round has promised to
// elect no other leader for that long, counted from the start of the round (Raft thesis, section 6.4.1). The lease is somewhat shorter.
// Four things could break the promise, and each has a guard:
//
//   - a follower restarts and forgets its promise, so it takes no part in elections for its first election timeout (mayHavePromised);
//   - a follower is told that its leader is down, so Campaign and ForgetLeader do nothing while that leader may hold a lease;
//   - a late response with a higher term makes Raft forget the leader, so the follower drops such a response (endsPromise);
//   - the leader itself asks for an election, so Transfer revokes the lease first.
//
// Leases are optional, because unlike ReadIndex rounds they rely on clocks. They assume that:
//
//   - the rates of the servers' monotonic clocks differ by less than a tenth;
//   - when a suspended machine resumes, one of its two clocks shows the time that has passed;
//   - all servers of the cluster have leases enabled, so that all keep the promise.
//
// Neither clock suffices alone: the wall clock can be set back, and Linux stops the monotonic clock during a suspend. So a lease lasts only
// while both clocks say so. A step of the wall clock can end a lease early, which costs the next read one round.

// lease is the lease state of one replica.
type lease struct {
	until       event.Time // when the lease expires, by each clock of this machine
	revokedTerm uint64     // term in which no lease may be used
	uptimeTicks int        // ticks since the replica started; stops counting after an election timeout
}

// revoke gives up the lease for the rest of the term.
func (l *lease) revoke(term uint64) {
	l.revokedTerm = term
	l.until = event.Time{}
}

// expired reports whether either clock has passed the end of a lease with that duration.
func (l *lease) expired(now event.Time, durationNanos int64) bool {
	// A wall clock that shows a time before the start of the lease has been set back, and could hide a suspend.
	setBack := now.Wall < l.until.Wall-durationNanos
	return now.Mono >= l.until.Mono || now.Wall >= l.until.Wall || setBack
}

func (l *lease) tick(electionTicks int) { l.uptimeTicks = min(l.uptimeTicks, electionTicks) + 1 }

// Leased reports whether the replica may answer reads without a round. now must be read from this machine's clocks. The cluster time
// would not do, because it ignores a leap of the local wall clock, which is the only sign of a suspend.
func (q *Reads) Leased(now event.Time) bool {
	if q.config.LeaseNanos <= 0 {
		return false
	}

	s := q.status
	serving := s.broken == nil && s.leader && s.serving
	valid := q.lease.revokedTerm != s.term && !q.lease.expired(now, q.config.LeaseNanos)
	if !serving || !valid {
		return false
	}
	return q.config.Leases == nil || q.config.Leases()
}

// answerByLease confirms all pending reads if the lease allows it, and reports whether it did.
func (q *Reads) answerByLease(now event.Time) bool {
	if !q.Leased(now) || slices.ContainsFunc(q.queue, func(rd read) bool { return rd.needsQuorum }) {
		return false
	}

	// No other leader can exist while the lease lasts, so this leader's commit index covers every acknowledged write.
	q.confirmAll(q.status.commit)
	return true
}

// extendLease records that a majority has answered a round. The lease counts from the start of the round, because the answers may have been
// delayed for any time. Only the start of the newest round is known, so the answers to older rounds extend nothing.
func (q *Reads) extendLease(round uint64) {
	if q.config.LeaseNanos > 0 && q.status.leader && round == q.round {
		q.lease.until = event.Time{Mono: q.roundStart.Mono + q.config.LeaseNanos, Wall: q.roundStart.Wall + q.config.LeaseNanos}
	}
}

// grantsLeases reports whether another replica may hold a lease that relies on this one.
func (q *Reads) grantsLeases() bool { return q.config.LeaseNanos > 0 && !q.members.soleVoter }

// mayHavePromised reports whether a promise from before the restart may still hold. If so, the replica must not vote or campaign,
// unless the leader asks for the election.
func (q *Reads) mayHavePromised() bool {
	return q.grantsLeases() && q.lease.uptimeTicks <= q.config.ElectionTicks
}

// transferContext is how the library marks the requests for votes of a successor that has got a MsgTimeoutNow.
const transferContext = "CampaignTransfer"

// mayBreakPromise reports whether m belongs to an election that a promise from before the restart forbids. A transfer is allowed, because
// its leader has revoked the lease. A delayed transfer cannot depose a later leader either: it is for the very next term, which that leader
// has won or passed.
func (q *Reads) mayBreakPromise(m *pb.Message) bool {
	transfer := m.GetType() == pb.MsgTimeoutNow || string(m.GetContext()) == transferContext
	return q.mayHavePromised() && !transfer
}

// endsPromise reports whether m would free a follower to vote while its leader may hold a lease. The library ignores requests for votes
// during that time, but it follows the higher term of any response, such as the refusal of a pre-vote that the follower has sent long ago.
//
// A replica with a higher term still rejoins, because its response to a heartbeat makes the leader itself step down.
func (r *Replica) endsPromise(m *pb.Message) bool {
	promised := r.Reads.grantsLeases() && !r.leader && r.leaderID != 0
	return promised && m.GetTerm() > r.term && raft.IsResponseMsg(m.GetType())
}
