package multiraft

import (
	"testing"

	"weir/node/internal/step"
)

// TestRearmedDeadlineHasOneTimer simulates load, under which a timer per message would fill the memory and cause needless engine steps.
func TestRearmedDeadlineHasOneTimer(t *testing.T) {
	const often, wait = 1000, int64(commitWait)
	ctx := &step.Context{}
	c := commitDelay{step: ctx}
	for ctx.Mono = 1; ctx.Mono < often*wait/2; ctx.Mono += wait / 2 {
		c.delayed = append(c.delayed, delayedCommit{at: ctx.Mono + wait})
		c.arm()
		if _, ok := ctx.Timers.Pop(ctx.Mono); ok {
			c.release(func(*delayedCommit) {})
		}
		c.delayed = c.delayed[:0]
		if n := ctx.Timers.Len(); n > 1 {
			t.Fatalf("%d timers wait", n)
		}
	}
}
