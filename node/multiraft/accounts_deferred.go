package multiraft

import "weir/node/internal/step"

// sliceRestNanos is the pause between slices, about as long as one slice.
const sliceRestNanos = int64(1e6)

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
	at = max(at, t.step.Mono+sliceRestNanos)
	if waits && (t.sliceAt == 0 || at < t.sliceAt) {
		t.sliceAt = at
		t.step.Timers.Set(at, step.TimerSlice, 0)
	}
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
