package multiraft

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/internal/step"
	"weir/node/replica"
)

// TestRearmedDeadlineHasOneTimer simulates load, under which a timer per message would fill the memory and cause needless engine steps.
func TestRearmedDeadlineHasOneTimer(t *testing.T) {
	const often, wait = 1000, int64(commitWait)
	ctx := &step.Context{}
	c := commitDelay{step: ctx}
	for ctx.Mono = 1; ctx.Mono < often*wait/2; ctx.Mono += wait / 2 {
		c.add(nil, replica.Member{ID: 1}, new(pb.Message))
		if _, ok := ctx.Timers.Pop(ctx.Mono); ok {
			c.release(func(delayedCommit) {})
		}
		c.take(nil, replica.Member{ID: 1})
		if n := ctx.Timers.Len(); n > 1 {
			t.Fatalf("%d timers wait", n)
		}
	}
}

// announcements returns how many delayed messages leave within a time, if each of so many followers is due one at its start.
func announcements(followers int, within time.Duration) (sent int) {
	ctx := &step.Context{}
	ctx.Mono = 1
	c := commitDelay{step: ctx}
	for id := range uint64(followers) {
		c.add(nil, replica.Member{ID: id}, new(pb.Message))
	}

	for end := ctx.Mono + int64(within); c.at != 0 && c.at <= end; {
		ctx.Mono = c.at
		c.release(func(delayedCommit) { sent++ })
	}
	return sent
}

func TestCommitsWaitLongerWhileManyGroupsAreBusy(t *testing.T) {
	for _, c := range []struct {
		followers int
		within    time.Duration
		want      int
	}{
		{followers: 2, within: commitWait - 1, want: 0},
		{followers: 2, within: commitWait, want: 2},
		{followers: 200, within: longestCommitWait - 1, want: 0},
		{followers: 200, within: longestCommitWait, want: 200},
		{followers: delayedCommitsMax + 1, within: longestCommitWait, want: delayedCommitsMax},
	} {
		if got := announcements(c.followers, c.within); got != c.want {
			t.Errorf("%d of %d messages leave within %v, want %d", got, c.followers, c.within, c.want)
		}
	}
}

func TestOnlyTheNewestCommitThatIsNotSupersededLeaves(t *testing.T) {
	ctx := &step.Context{}
	c := commitDelay{step: ctx}
	superseded, repeated := replica.Member{ID: 1}, replica.Member{ID: 2}
	for range 3 {
		newest := new(pb.Message)
		c.add(nil, superseded, new(pb.Message))
		c.add(nil, repeated, new(pb.Message))
		c.add(nil, repeated, newest)
		c.take(nil, superseded)

		var sent []*pb.Message
		ctx.Mono = c.at
		c.release(func(d delayedCommit) { sent = append(sent, d.m) })
		if len(sent) != 1 || sent[0] != newest || len(c.delayed)+len(c.waiting) > 0 {
			t.Fatalf("%d messages have left, and %d remain", len(sent), len(c.delayed))
		}
	}
}
