package host

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// sysmonDamper keeps the Go runtime's monitor thread (sysmon) at its long polling interval while the log is in use.
//
// Sysmon parks when no P is busy. The next blocking system call wakes it, and it then polls every 20 us for a millisecond. A server with
// one synchronous client is idle between any two requests and would spend a sixth of its CPU time on that. So one extra P is kept busy by
// sleeping in a raw system call. Signals interrupt the sleep, so it does not delay stop-the-world pauses.
type sysmonDamper struct {
	used   atomic.Bool // since the last check
	asleep atomic.Bool
	wakeup chan struct{} // holds a token from when asleep becomes false until run takes it
	quit   chan struct{}
	done   sync.WaitGroup
}

const (
	// sysmonCheckInterval is the interval at which use of the log is checked.
	sysmonCheckInterval = 10 * time.Millisecond
	// idleChecksMax is the number of idle checks after which the P is released.
	idleChecksMax = 20
)

// spareProcessor is set once the process has the extra P.
var spareProcessor atomic.Bool

// AddProcessor raises GOMAXPROCS by one, once per process. Hosts that start afterwards use that P to save CPU time at low load. It is for
// programs that do little else than serve; a Host never changes GOMAXPROCS itself.
func AddProcessor() {
	if hasRawSleep && spareProcessor.CompareAndSwap(false, true) {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	}
}

// processors returns the number of Ps that do work.
func processors() int {
	if spareProcessor.Load() {
		return max(1, runtime.GOMAXPROCS(0)-1)
	}
	return runtime.GOMAXPROCS(0)
}

// RenewProcessors sets GOMAXPROCS to the runtime's present default, plus the P of AddProcessor. Adding that P has ended
// the runtime's own tracking of a container's CPU limit, so a program that has not chosen GOMAXPROCS should call this now and then. It
// stops the world briefly.
func RenewProcessors() {
	if hasRawSleep {
		AddProcessor()
		runtime.SetDefaultGOMAXPROCS()
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	}
}

func (v *sysmonDamper) start() {
	v.wakeup, v.quit = make(chan struct{}, 1), make(chan struct{})
	if !spareProcessor.Load() {
		return
	}
	v.asleep.Store(true)
	v.done.Go(v.run)
}

func (v *sysmonDamper) stop() {
	close(v.quit)
	v.done.Wait()
}

// use records that the log is in use. It does not block.
func (v *sysmonDamper) use() {
	if !v.used.Load() {
		v.used.Store(true)
	}
	if v.asleep.Load() && v.asleep.CompareAndSwap(true, false) {
		v.wakeup <- struct{}{}
	}
}

func (v *sysmonDamper) run() {
	for {
		select {
		case <-v.quit:
			return
		case <-v.wakeup:
			v.keep()
		}
	}
}

// keep occupies a P until the log has been idle for a while.
func (v *sysmonDamper) keep() {
	for unused := 0; unused < idleChecksMax; unused++ {
		if v.used.Swap(false) {
			unused = 0
		}
		rawSleep(sysmonCheckInterval)
		select {
		case <-v.quit:
			return
		default:
		}
	}
	v.asleep.Store(true)
}
