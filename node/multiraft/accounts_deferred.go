package multiraft

import "weir/node/internal/step"

// sliceNanos is about how long a slice takes.
const sliceNanos = int64(1e6)

// Defer calls then in a later step, in the turn of the account. bytes is the memory held until then. It returns false if the account
// has too much work queued.
func (t *Accounts) Defer(account string, bytes int, then func()) bool {
	defer t.armSlices()
	return t.Turns.Add(account, bytes, func() {
		t.Admit(account)
		then()
	})
}

func (t *Accounts) armSlices() {
	at, waits := t.Turns.Next(t.step.Mono)
	at = max(at, t.sliceEnd())
	if waits && (t.sliceAt == 0 || at < t.sliceAt) {
		t.sliceAt = at
		t.step.Timers.Set(at, step.TimerSlice, 0)
	}
}

// sliceEnd returns when a slice that runs in this step has ended. A simulated step takes no time, so there the estimate stands in for it. On
// a real clock, waiting for the rest of the estimate would cost a whole millisecond, the shortest sleep of an idle process.
func (t *Accounts) sliceEnd() int64 {
	if t.Turns.Measured != nil {
		return t.step.Mono + 1
	}
	return t.step.Mono + sliceNanos
}

// RunSlice runs one slice of deferred requests, round robin by account. It ignores superseded timers.
func (t *Accounts) RunSlice(at int64) {
	if at != t.sliceAt {
		return
	}
	t.sliceAt = 0
	t.Turns.Run(t.step.Mono)
	t.armSlices()
}
