package serve

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// TestProcessorsReturnToTheLimit begins with a number that is not the limit's, as after a change of the limit.
func TestProcessorsReturnToTheLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	limit := runtime.GOMAXPROCS(0)
	stale := limit + 5
	for chosen, want := range map[string]int{"": limit + 1, "7": stale} { // one is the spare of host.AddProcessor
		t.Setenv("GOMAXPROCS", chosen)
		runtime.GOMAXPROCS(stale)
		synctest.Test(t, func(*testing.T) {
			end := make(chan struct{})
			time.AfterFunc(2*cpuLimitEach+time.Second, func() { close(end) })
			followCPULimit(end)
		})
		if got := runtime.GOMAXPROCS(0); got != want {
			t.Errorf("with GOMAXPROCS=%q there are %d processors, want %d", chosen, got, want)
		}
	}
}
