package multiraft

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/internal/step"
	"weir/node/replica"
)

// clock is a world in which nothing happens but time.
type clock struct{ now int64 }

func (c *clock) Now() int64                                         { return c.now }
func (c *clock) Current(*replica.Replica) bool                      { return false }
func (c *clock) Send(*replica.Replica, replica.Member, *pb.Message) {}

// TestRearmedDeadlineHasOneTimer simulates load, under which a timer per message would fill the memory and cause needless engine steps.
func TestRearmedDeadlineHasOneTimer(t *testing.T) {
	const often = int64(1000)
	w, deadlines := &clock{}, &step.Timers{}
	q := newCommitQueue(w, deadlines)
	for w.now = 1; w.now < often*commitWaitNanos/2; w.now += commitWaitNanos / 2 {
		q.held = append(q.held, held{at: w.now + commitWaitNanos})
		q.await()
		if _, ok := deadlines.Pop(w.now); ok {
			q.Release()
		}
		q.held = q.held[:0]
		if n := deadlines.Len(); n > 1 {
			t.Fatalf("%d timers wait", n)
		}
	}
}
