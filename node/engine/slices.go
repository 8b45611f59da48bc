package engine

import (
	"weir/node/timers"
	"weir/node/turns"
)

// slicing spreads long work over several steps, with pauses in which other clients are served.
type slicing struct {
	turns   turns.Turns // of accounts with requests
	sliceAt int64       // the time of the next slice; 0: there is none
}

// sliceRestNanos is the pause between slices, about as long as one slice.
const sliceRestNanos = int64(1e6)

// Later implements api.Groups.
func (b backend) Later(account string, bytes int, then func()) bool {
	e := b.e
	defer e.armSlices()
	return e.turns.Add(account, bytes, func() {
		e.meter.admit(e.accountNamed[account])
		then()
	})
}

// Turn implements api.Groups.
func (b backend) Turn(account string) bool {
	ready := b.e.turns.Ready(account, b.e.now.Mono)
	if ready {
		b.e.meter.admit(b.e.accountNamed[account])
	}
	return ready
}

// Charge implements api.Groups.
func (b backend) Charge(account string, nanos int64) { b.e.turns.Charge(account, b.e.now.Mono, nanos) }

func (e *Engine) armSlices() {
	at, waits := e.turns.Next(e.now.Mono)
	at = max(at, e.now.Mono+sliceRestNanos)
	if waits && (e.sliceAt == 0 || at < e.sliceAt) {
		e.sliceAt = at
		e.timers.Set(at, timers.Slice, 0)
	}
}

// slice runs one slice of deferred requests, round robin by account. It ignores superseded timers.
func (e *Engine) slice(at int64) {
	if at != e.sliceAt {
		return
	}
	e.sliceAt = 0
	e.turns.Run(e.now.Mono)
	e.armSlices()
}
