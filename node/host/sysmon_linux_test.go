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
		if v.asleep.Load() {
			t.Fatal("the log is in use but the damper is asleep")
		}
		v.use()
		for !v.asleep.Load() {
			runtime.Gosched()
		}
	}
	v.use()
	v.stop() // while it is active
}
