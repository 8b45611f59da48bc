package multiraft

import "weir/node/internal/step"

const (
	// slicePeriodNanos is the time from the start of one slice to that of the next, so that the steps between them serve others.
	slicePeriodNanos = int64(1e6)
	// sliceQuietNanos is the time without input after which slices follow each other at once.
	sliceQuietNanos = 4 * slicePeriodNanos
)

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
	at = max(at, t.nextSlice())
	if waits && (t.sliceAt == 0 || at < t.sliceAt) {
		t.sliceAt = at
		t.step.Timers.Set(at, step.TimerSlice, 0)
	}
}

// NoteInput records that this step has more to handle than the passing of time.
func (t *Accounts) NoteInput() { t.inputAt = t.step.Mono }

// NoteRouted records that an account was active outside the engine at a monotonic time.
func (t *Accounts) NoteRouted(account string, mono int64) {
	t.inputAt = mono
	t.Turns.Serve(account, mono)
}

// nextSlice returns the earliest start of a slice after this step. On a real clock the shortest pause takes a millisecond, which doubles
// the time of a scan, so it is left out while nobody needs it.
func (t *Accounts) nextSlice() int64 {
	if t.Turns.Measured != nil && t.step.Mono-t.inputAt >= sliceQuietNanos {
		return t.step.Mono + 1
	}
	return t.step.Mono + slicePeriodNanos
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
