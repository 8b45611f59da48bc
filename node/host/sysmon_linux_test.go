package host

import (
	"runtime"
	"testing"
)

// A sysmonDamper that has gone to sleep is woken by the next use, any number of times, and use never blocks.
func TestSysmonDamperBeginsAgainWithTheNextUse(t *testing.T) {
	AddProcessor()
	var v sysmonDamper
	v.start()
	for range 3 {
		v.use()
		v.use()
		for !v.asleep.Load() {
			runtime.Gosched()
		}
	}
	v.use()
	v.stop() // while it is active
}

// The damper has no goroutine here, which could put it to sleep again at any time.
func TestSysmonDamperIsWokenOnce(t *testing.T) {
	v := sysmonDamper{wakeup: make(chan struct{}, 2)}
	v.asleep.Store(true)
	v.use()
	v.use()
	if v.asleep.Load() || len(v.wakeup) != 1 {
		t.Errorf("after two uses the damper has %d wakeups, want 1; asleep: %v", len(v.wakeup), v.asleep.Load())
	}
}
