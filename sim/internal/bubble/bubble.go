// Package bubble watches a test in virtual time from outside its bubble of testing/synctest.
//
// Virtual time advances only while all goroutines of the bubble are durably blocked, which means that only the bubble can wake them. A wait
// for a mutex or for real I/O is not durable. If such a wait depends on a server's answer or on a timeout, it never ends: the bubble has come
// to a standstill. Go cannot end goroutines, so this package explains the standstill and abandons the bubble.
package bubble

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Watch follows one bubble.
type Watch struct {
	id         atomic.Uint64 // of the bubble in stack dumps; 0 before Enter
	name       string        // of the test; set before id
	progress   atomic.Uint64
	limit      atomic.Int64 // in nanoseconds; 0 leaves the limit to the cause of a standstill
	ended      atomic.Bool  // the test and its cleanups have returned
	leftBehind atomic.Bool

	mu        sync.Mutex
	onAbandon []func()
}

var (
	// turn lets one bubble run at a time. nats.go has one pool of timers for the process, and using the timer of another bubble is fatal.
	turn sync.Mutex
	// current is the watch whose turn it is.
	current atomic.Pointer[Watch]
)

// Run calls start on a new goroutine. start must run a bubble that begins with a call of Enter. Run returns nil when the bubble has ended,
// or else the standstill at which the bubble was abandoned. Nothing may then touch the bubble's channels, timers or contexts.
//
// A standstill that may end by itself is explained on standard error, and the bubble is abandoned only just before the deadline of the test.
// A zero deadline never comes.
//
// Call DropTimers after the last of a series of runs.
func Run(deadline time.Time, start func(*Watch)) *Standstill {
	turn.Lock()
	defer turn.Unlock()
	w := &Watch{}
	current.Store(w)
	defer current.Store(nil)

	returned := make(chan any, 1)
	go func() {
		defer func() { returned <- recover() }()
		start(w)
	}()

	standstill := w.await(returned, deadline)
	if standstill != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, f := range slices.Backward(w.onAbandon) {
			f()
		}
	}
	return standstill
}

// reportTime is what a test needs to report a standstill before go test times out.
const reportTime = 5 * time.Second

// await waits for a standstill, or until the bubble's caller has returned with a panic or with nil.
func (w *Watch) await(returned <-chan any, deadline time.Time) *Standstill {
	var idle stall
	var advancing time.Duration
	var warned bool
	for {
		before := w.progress.Load()
		select {
		case panicked := <-returned:
			return w.afterReturn(panicked)
		case <-time.After(lookInterval):
		}

		if w.id.Load() == 0 {
			continue
		}
		if w.progress.Load() != before {
			idle = stall{}
			advancing += lookInterval
			if advancing == longRun {
				w.warnOfLongRun()
			}
			continue
		}
		inside, outside := goroutines(w.id.Load())
		standstill := idle.look(inside, outside, time.Duration(w.limit.Load()))
		if standstill == nil || w.progress.Load() != before {
			continue
		}
		outOfTime := !deadline.IsZero() && time.Until(deadline) < reportTime
		if !standstill.mayEnd || outOfTime {
			return standstill
		}
		if !warned {
			w.warnOfStandstill(standstill)
			warned = true
		}
	}
}

// afterReturn handles the panics with which synctest reports blocked goroutines without naming them. It passes on any other panic.
func (w *Watch) afterReturn(panicked any) *Standstill {
	if w.id.Load() != 0 && !w.ended.Load() {
		if blocked, _ := goroutines(w.id.Load()); len(blocked) > 0 {
			return &Standstill{cause: deadlock, goroutines: blocked}
		}
	}
	if panicked != nil && !w.LeftBehind() {
		panic(panicked)
	}
	return nil
}

// T is the part of a test that Enter uses.
type T interface {
	Name() string
	Cleanup(func())
	Failed() bool
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Enter starts to watch the caller's bubble. After all other cleanups of t, the remaining goroutines get time to end, and a leak fails t.
func (w *Watch) Enter(t T) {
	w.name = t.Name()
	w.id.Store(self().bubble)
	t.Cleanup(func() {
		left := w.awaitGoroutines()
		w.leftBehind.Store(len(left) > 0)
		w.ended.Store(true)
		// A test that has failed may not have reached the code that ends its goroutines.
		if !t.Failed() {
			reportLeaks(t, left)
		}
	})
}

// LeftBehind reports whether goroutines have outlived the test, in which case synctest.Test panics. Enter has reported those that matter.
func (w *Watch) LeftBehind() bool { return w.leftBehind.Load() }

// Current returns the watch of the caller's bubble, or nil if Run has not started that bubble.
func Current() *Watch {
	w, id := current.Load(), self().bubble
	if w == nil || id == 0 || w.id.Load() != id {
		return nil
	}
	return w
}

// Progress tells the watch that virtual time advances.
func (w *Watch) Progress() { w.progress.Add(1) }

// SetLimit sets the real time for which virtual time may stand still.
func (w *Watch) SetLimit(limit time.Duration) { w.limit.Store(int64(limit)) }

// OnAbandon registers a function to be called from outside the bubble if it is abandoned. The last one is called first.
func (w *Watch) OnAbandon(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.onAbandon = append(w.onAbandon, f)
}

// DropTimers empties nats.go's timer pool, because using a bubble's timer outside the bubble is fatal. Two garbage collections empty every
// sync.Pool.
func DropTimers() {
	runtime.GC()
	runtime.GC()
}
