package multiraft

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/internal/step"
	"weir/node/replica"
)

const (
	// commitWait is how long a message may wait for entries to the same follower.
	commitWait = 4 * time.Millisecond
	// delayedCommitsMax bounds the delayed messages, which are searched linearly.
	delayedCommitsMax = 64
)

// commitDelay delays Raft messages that only announce a new commit index.
//
// In a busy group the next append carries the commit index too, so a short delay saves half of all messages between servers. Followers
// apply slightly later, which clients cannot observe because the leader answers them.
type commitDelay struct {
	step    *step.Context
	delayed []delayedCommit // in sending order
	// at is when the single timer fires, or 0. It is not reset when a message is superseded: in a busy group nearly all are, and a timer
	// each would cost an engine step each.
	at int64
}

type delayedCommit struct {
	replica *replica.Replica
	to      replica.Member
	m       *pb.Message
	at      int64 // monotonic time at which it leaves
}

// hold reports whether it has delayed the message, in which case the caller must not send it. Appends with entries and probes are never
// delayed, and supersede a delayed message to the same follower.
func (c *commitDelay) hold(r *replica.Replica, to replica.Member, m *pb.Message) bool {
	if m.GetType() != pb.MsgApp {
		return false
	}
	i := slices.IndexFunc(c.delayed, func(d delayedCommit) bool { return d.replica == r && d.to.ID == to.ID })
	progress, ok := r.Progress(to.ID)
	if len(m.Entries) > 0 || !ok || progress.State != replica.Replicating {
		if i >= 0 {
			c.delayed = slices.Delete(c.delayed, i, i+1)
		}
		return false
	}
	if i >= 0 {
		c.delayed[i].m = m
		return true
	}
	if len(c.delayed) >= delayedCommitsMax {
		return false
	}
	c.delayed = append(c.delayed, delayedCommit{replica: r, to: to, m: m, at: c.step.Mono + int64(commitWait)})
	c.arm()
	return true
}

// arm sets the timer for the oldest message.
func (c *commitDelay) arm() {
	if c.at == 0 && len(c.delayed) > 0 {
		c.at = c.delayed[0].at
		c.step.Timers.Set(c.at, step.TimerCommits, 0)
	}
}

// release passes the messages whose delay is over to send.
func (c *commitDelay) release(send func(d *delayedCommit)) {
	c.at = 0
	due := 0
	for ; due < len(c.delayed) && c.delayed[due].at <= c.step.Mono; due++ {
		send(&c.delayed[due])
	}
	c.delayed = slices.Delete(c.delayed, 0, due)
	c.arm()
}
