package multiraft

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/internal/step"
	"weir/node/replica"
)

// This file delays Raft messages that only announce a new commit index.
//
// In a busy group the next append carries the commit index too, so a short delay saves half of all messages between servers. Followers
// apply slightly later, which clients cannot observe because the leader answers them.

// commitEnv is the interface to the server's groups.
type commitEnv interface {
	// Now is the monotone time.
	Now() int64
	// Current reports whether the replica still is the one of its group on this server.
	Current(r *replica.Replica) bool
	// Send sends a message to the server of a member.
	Send(r *replica.Replica, to replica.Member, m *pb.Message)
}

const (
	// commitWaitNanos is how long a message may wait for entries to the same follower.
	commitWaitNanos = int64(4e6)
	// commitsMax bounds the delayed messages, which are searched linearly.
	commitsMax = 64
)

// held is a delayed message.
type held struct {
	replica *replica.Replica
	to      replica.Member
	m       *pb.Message
	at      int64 // monotone time at which it leaves
}

// commitQueue holds the delayed messages in sending order.
type commitQueue struct {
	world  commitEnv
	timers *step.Timers
	held   []held
	// at is when the single timer fires, or 0. It is not reset when a message is superseded: in a busy group nearly all are, and a timer
	// each would cost an engine step each.
	at int64
}

// newCommitQueue returns a queue without messages.
func newCommitQueue(world commitEnv, deadlines *step.Timers) *commitQueue {
	return &commitQueue{world: world, timers: deadlines}
}

// Hold reports whether it has delayed the message, in which case the caller must not send it. Appends with entries and probes are never
// delayed, and supersede a delayed message to the same follower.
func (q *commitQueue) Hold(r *replica.Replica, to replica.Member, m *pb.Message) bool {
	if m.GetType() != pb.MsgApp {
		return false
	}
	at := slices.IndexFunc(q.held, func(h held) bool { return h.replica == r && h.to.ID == to.ID })
	progress, ok := r.Progress(to.ID)
	if len(m.Entries) > 0 || !ok || progress.State != replica.Replicating {
		if at >= 0 {
			q.held = slices.Delete(q.held, at, at+1)
		}
		return false
	}
	if at >= 0 {
		q.held[at].m = m
		return true
	}
	if len(q.held) >= commitsMax {
		return false
	}
	q.held = append(q.held, held{replica: r, to: to, m: m, at: q.world.Now() + commitWaitNanos})
	q.await()
	return true
}

// await sets the timer for the oldest message.
func (q *commitQueue) await() {
	if q.at == 0 && len(q.held) > 0 {
		q.at = q.held[0].at
		q.timers.Set(q.at, step.TimerCommits, 0)
	}
}

// Release sends the messages whose delay has passed.
func (q *commitQueue) Release() {
	q.at = 0
	due := 0
	for due < len(q.held) && q.held[due].at <= q.world.Now() {
		due++
	}
	for i := range q.held[:due] {
		h := &q.held[i]
		if q.world.Current(h.replica) && h.replica.IsLeader() && h.replica.Term() == h.m.GetTerm() {
			q.world.Send(h.replica, h.to, h.m)
		}
	}
	q.held = slices.Delete(q.held, 0, due)
	q.await()
}
