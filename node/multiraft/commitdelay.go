package multiraft

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/internal/step"
	"weir/node/replica"
)

const (
	// A message waits for entries to the same follower for commitWaitEach for each message that waits, but for at least commitWait and
	// at most longestCommitWait. The more groups are busy, the longer it takes until each of them has its next entry.
	commitWait        = 4 * time.Millisecond
	commitWaitEach    = time.Millisecond
	longestCommitWait = 40 * time.Millisecond
	// delayedCommitsMax bounds the delayed messages, including those that have been superseded.
	delayedCommitsMax = 8192
)

// commitDelay delays Raft messages that only announce a new commit index.
//
// In a busy group the next append carries the commit index too, so a short delay saves half of all messages between servers. Followers
// apply slightly later, which clients cannot observe because the leader answers them.
type commitDelay struct {
	step    *step.Context
	delayed []delayedCommit // in sending order
	// waiting has the position of each message that is not superseded, counted from the first message that was ever delayed.
	waiting map[follower]int
	removed int // messages that have left the front of delayed
	// at is when the single timer fires, or 0. It is not reset when a message is superseded: in a busy group nearly all are, and a timer
	// each would cost an engine step each.
	at int64
}

// follower is a member of the group that a local replica leads.
type follower struct {
	leader *replica.Replica
	id     uint64
}

type delayedCommit struct {
	replica *replica.Replica
	to      replica.Member
	m       *pb.Message // nil once it is superseded
	since   int64       // monotonic time at which it began to wait
}

// hold reports whether it has delayed the message, in which case the caller must not send it. Appends with entries and probes are never
// delayed, and supersede a delayed message to the same follower.
func (c *commitDelay) hold(r *replica.Replica, to replica.Member, m *pb.Message) bool {
	if m.GetType() != pb.MsgApp {
		return false
	}
	if len(m.Entries) > 0 || !replicates(r, to) {
		c.take(r, to)
		return false
	}
	return c.add(r, to, m)
}

func replicates(r *replica.Replica, to replica.Member) bool {
	progress, ok := r.Progress(to.ID)
	return ok && progress.State == replica.Replicating
}

// add delays a message, in the place of an earlier one to the same follower. It returns false if too many messages wait.
func (c *commitDelay) add(r *replica.Replica, to replica.Member, m *pb.Message) bool {
	if position, ok := c.waiting[follower{r, to.ID}]; ok {
		c.delayed[position-c.removed].m = m
		return true
	}
	if len(c.delayed) >= delayedCommitsMax {
		return false
	}

	if c.waiting == nil {
		c.waiting = map[follower]int{}
	}
	c.waiting[follower{r, to.ID}] = c.removed + len(c.delayed)
	c.delayed = append(c.delayed, delayedCommit{replica: r, to: to, m: m, since: c.step.Mono})
	c.arm()
	return true
}

// take removes and returns the message that waits for a follower, if there is one.
func (c *commitDelay) take(r *replica.Replica, to replica.Member) (d delayedCommit, ok bool) {
	position, ok := c.waiting[follower{r, to.ID}]
	if !ok {
		return d, false
	}
	delete(c.waiting, follower{r, to.ID})
	d = c.delayed[position-c.removed]
	c.delayed[position-c.removed].m = nil
	return d, true
}

// dueAt returns when a message leaves, unless the number of waiting messages changes.
func (c *commitDelay) dueAt(d *delayedCommit) int64 {
	wait := time.Duration(len(c.waiting)) * commitWaitEach
	return d.since + int64(min(max(wait, commitWait), longestCommitWait))
}

// arm sets the timer for the oldest message.
func (c *commitDelay) arm() {
	if c.at == 0 && len(c.delayed) > 0 {
		c.at = c.dueAt(&c.delayed[0])
		c.step.Timers.Set(c.at, step.TimerCommits, 0)
	}
}

// release passes the messages whose delay is over to send.
func (c *commitDelay) release(send func(d delayedCommit)) {
	c.at = 0
	gone := 0
	for ; gone < len(c.delayed); gone++ {
		d := c.delayed[gone]
		if d.m == nil {
			continue
		}
		if c.dueAt(&d) > c.step.Mono {
			break
		}
		delete(c.waiting, follower{d.replica, d.to.ID})
		send(d)
	}
	c.delayed = slices.Delete(c.delayed, 0, gone)
	c.removed += gone
	c.arm()
}
