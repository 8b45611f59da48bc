package step

// This file defers callbacks until a condition holds, such as a catalog index being applied.
//
// Each callback runs exactly once: when its condition holds or its deadline passes. Conditions are polled, so they must be cheap; in
// return, the code that makes them true need not know about waiters.

// Awaits holds pending callbacks in insertion order. The zero value is empty. It is not safe for concurrent use.
type Awaits struct {
	waiting []waiting
}

type waiting struct {
	deadline int64 // monotone
	met      func() bool
	done     func(met bool)
}

// Len returns how many callbacks wait.
func (l *Awaits) Len() int { return len(l.waiting) }

// Add calls done(true) once met returns true, immediately if it already does, or done(false) at the deadline (monotonic nanoseconds).
func (l *Awaits) Add(deadline int64, met func() bool, done func(met bool)) {
	if met() {
		done(true)
		return
	}
	l.waiting = append(l.waiting, waiting{deadline, met, done})
}

// Check runs the callbacks that are due. Callbacks that they add wait for the next Check. It costs O(Len).
func (l *Awaits) Check(now int64) {
	if len(l.waiting) == 0 {
		return
	}
	all := l.waiting
	l.waiting = nil
	left := all[:0]
	for _, w := range all {
		if met := w.met(); met || w.deadline <= now {
			w.done(met)
			continue
		}
		left = append(left, w)
	}
	clear(all[len(left):])
	l.waiting = append(left, l.waiting...)
}
