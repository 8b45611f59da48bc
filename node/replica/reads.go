package replica

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"

	"weir/node/event"
)

// ReadsMax bounds the pending reads of one group.
const ReadsMax = 1 << 17

// Reads queues linearizable reads until the state machine is recent enough for them.
//
// With several voters a read needs a ReadIndex round: the leader notes its commit index, and a quorum confirms that it was still the
// leader after the read started (Raft thesis, section 6.4). One round serves all reads that started before it.
type Reads struct {
	config    *Config
	status    *status
	members   *membership
	proposals *Proposals
	applier   *applier
	observe   func() (answered func()) // see Config.Asked

	queue      []read // oldest first
	unassigned int    // unconfirmed reads without a round
	repeat     bool   // a round may have been lost
	round      uint64 // number of the newest round; never reused, because responses can be very late
	roundStart event.Time
	lease      lease
	examined   progress // as of the last search for reads that are ready; zero if one may have become so in another way
}

// progress is what confirmed reads wait for.
type progress struct {
	resolved, applied uint64
}

type read struct {
	after       uint64 // token of the last batch that must be applied first
	round       uint64 // first round that started after the read, or 0
	index       uint64 // the read index, if confirmed
	confirmed   bool
	needsQuorum bool // a lease is not enough
	ticks       int  // age, counted on followers only
	done        func(ok bool)
}

// Read calls done(true), possibly at once, when the state machine includes everything that any replica acknowledged and everything
// that was proposed here before the call. It calls done(false) if that cannot be established. A follower asks the leader, and gives
// up after two election timeouts.
func (q *Reads) Read(done func(ok bool)) { q.ReadIn(Scope{}, done) }

// ReadIn is like Read, but of the commands that were proposed here it waits only for those in a scope. It may overtake other reads.
func (q *Reads) ReadIn(scope Scope, done func(ok bool)) {
	q.add(read{done: done, after: q.proposals.lastIn(scope)})
}

// ReadQuorum is like Read but never uses the lease, so success proves that a quorum is reachable.
func (q *Reads) ReadQuorum(done func(ok bool)) {
	q.add(read{done: done, after: q.proposals.lastIn(Scope{}), needsQuorum: true})
}

// ReadCommitted is like Read, but waits for no command that was proposed here. If the replica leads both before and after, it shows that
// no other leader was elected before the call.
func (q *Reads) ReadCommitted(done func(ok bool)) {
	if q.members.soleVoter {
		done(q.status.serving)
		return
	}
	q.add(read{done: done})
}

// Pending reports whether any read waits.
func (q *Reads) Pending() bool { return len(q.queue) > 0 }

// Full reports whether ReadsMax reads are pending, so that the next one fails.
func (q *Reads) Full() bool { return len(q.queue) >= ReadsMax }

func (q *Reads) add(rd read) {
	if q.observe != nil {
		answered, done := q.observe(), rd.done
		rd.done = func(ok bool) {
			if ok {
				answered()
			}
			done(ok)
		}
	}
	// While an entry is being applied, the queue can hold an earlier read of the same client that is ready too.
	inOrder := len(q.queue) == 0 || q.examined == q.progress()
	switch {
	case q.members.soleVoter && q.status.serving && inOrder && rd.after == 0:
		rd.done(true)
	case q.Full() || !q.members.soleVoter && q.status.broken != nil:
		rd.done(false)
	default:
		if len(q.queue) == 0 && rd.after != 0 {
			q.examined = q.progress()
		}
		q.queue = append(q.queue, rd)
		q.unassigned++
	}
}

// SkipProposals stops a leader's pending reads from waiting for earlier proposals, which a full disk blocks. The reads still see
// everything that was acknowledged.
func (q *Reads) SkipProposals() {
	if !q.status.serving {
		return
	}
	for i := range q.queue {
		q.queue[i].after = 0
	}
	q.examined = progress{}
	q.answerReady()
}

// needRound reports whether reads are waiting for a round, and there is a leader to run it.
func (q *Reads) needRound() bool {
	return (q.unassigned > 0 || q.repeat) && !q.members.soleVoter && (q.status.leader || q.status.leaderID != 0)
}

// nextRound assigns a new round to the reads that have none, and returns its context for Raft.
func (q *Reads) nextRound(now event.Time) []byte {
	q.round++
	q.roundStart = now
	for i := range q.queue {
		if rd := &q.queue[i]; rd.round == 0 && !rd.confirmed {
			rd.round = q.round
		}
	}
	q.unassigned, q.repeat = 0, false
	return binary.LittleEndian.AppendUint64(nil, q.round)
}

// confirm handles the result of a round. It also confirms the reads of earlier rounds, whose results may have been lost.
func (q *Reads) confirm(state *raft.ReadState) {
	if len(state.RequestCtx) != 8 {
		return
	}
	round := binary.LittleEndian.Uint64(state.RequestCtx)
	for i := range q.queue {
		rd := &q.queue[i]
		if !rd.confirmed && rd.round != 0 && rd.round <= round {
			rd.confirmed, rd.index = true, state.Index
		}
	}
	q.examined = progress{}
	q.extendLease(round)
}

// confirmAll gives all unconfirmed reads the same read index, and answers those that are ready.
func (q *Reads) confirmAll(index uint64) {
	for i := range q.queue {
		if rd := &q.queue[i]; !rd.confirmed {
			rd.confirmed, rd.index = true, index
		}
	}
	q.unassigned, q.repeat = 0, false
	q.examined = progress{}
	q.answerReady()
}

// retry requests another round if one is outstanding. Reads keep their first round, as a round may outlast the retry interval.
func (q *Reads) retry() {
	q.repeat = q.repeat || slices.ContainsFunc(q.queue, func(rd read) bool { return !rd.confirmed && rd.round != 0 })
}

// membersChanged retries outstanding rounds with the new quorum.
func (q *Reads) membersChanged() {
	q.examined = progress{}
	if !q.members.soleVoter {
		q.retry()
	}
}

// tick expires and retries the reads of a follower, and reports whether a round must start. A leader needs neither: its heartbeats
// repeat its rounds.
func (q *Reads) tick() bool {
	if len(q.queue) == 0 {
		return false
	}
	if !q.status.leader {
		expired := 0
		for i := range q.queue {
			q.queue[i].ticks++
			if expired == i && q.queue[i].ticks > 2*q.config.ElectionTicks {
				expired++
			}
		}
		q.answer(expired, false)
		q.retry()
	}
	return q.needRound()
}

func (q *Reads) progress() progress { return progress{q.proposals.resolvedToken(), q.applier.index()} }

// answerReady answers the reads that have nothing left to wait for.
func (q *Reads) answerReady() {
	sole := q.members.soleVoter
	if len(q.queue) == 0 || q.status.leader && !q.status.serving || !q.status.leader && sole {
		return // a new leader does not know the commit index until it has applied an entry of its term
	}
	now := q.progress()
	if now == q.examined {
		return
	}
	q.examined = now

	var due []read
	waiting := q.queue[:0]
	for _, rd := range q.queue {
		current := sole || rd.confirmed && rd.index <= now.applied
		if current && rd.after <= now.resolved {
			due = append(due, rd)
		} else {
			waiting = append(waiting, rd)
		}
	}
	clear(q.queue[len(waiting):])
	q.queue = waiting
	q.complete(due, true)
}

// answer completes the oldest n reads.
func (q *Reads) answer(n int, ok bool) {
	if n == 0 {
		return
	}
	due := slices.Clone(q.queue[:n])
	q.queue = slices.Delete(q.queue, 0, n)
	q.complete(due, ok)
}

// complete answers reads. They must have left the queue, because the callbacks may start new ones.
func (q *Reads) complete(due []read, ok bool) {
	for i := range due {
		if due[i].round == 0 && !due[i].confirmed {
			q.unassigned--
		}
	}
	for i := range due {
		due[i].done(ok)
	}
}

// stepDown turns the reads of a former leader into follower reads.
func (q *Reads) stepDown() {
	if q.members.soleVoter {
		q.failAll() // there is no other leader to ask
		return
	}
	for i := range q.queue {
		q.queue[i].after, q.queue[i].ticks = 0, 0
	}
	q.examined = progress{}
}

func (q *Reads) failAll() { q.answer(len(q.queue), false) }
