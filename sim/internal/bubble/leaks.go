package bubble

import (
	"slices"
	"testing/synctest"
	"time"
)

// awaitGoroutines lets virtual time pass until the other goroutines of the caller's bubble have ended, and returns those that do not end.
// synctest stops the clock when a test returns, so a goroutine that is asleep then would never see that its context has ended.
//
// No time passes unless a goroutine is left, because that could fire a timer that the test has not bothered to stop.
func (w *Watch) awaitGoroutines() (left []goroutine) {
	for _, wait := range []time.Duration{0, time.Second, 10 * time.Second, time.Minute, time.Hour} {
		time.Sleep(wait)
		synctest.Wait()
		w.Progress()
		left, _ = goroutines(w.id.Load())

		// A connection that nobody is left to close would try to reconnect 100 times a second for the whole hour.
		onlyNATS := !slices.ContainsFunc(left, goroutine.runsProgram)
		if len(left) == 0 || onlyNATS && wait >= time.Minute {
			break
		}
	}
	return left
}

// runsProgram reports whether the goroutine is anything else than a goroutine of nats.go that waits in nats.go.
func (g goroutine) runsProgram() bool {
	return !inNATS(g.creator()) || slices.ContainsFunc(g.callers(), func(function string) bool { return !inNATS(function) })
}

// reportLeaks fails a test for the goroutines that its program should have ended. It tolerates those that nats.go leaves blocked after their
// connection is closed, as it does when the download of an object fails early.
func reportLeaks(t T, left []goroutine) {
	var leaked []goroutine
	for _, g := range left {
		connectionOpen := g.calls("github.com/nats-io/nats%2ego.(*Conn).doReconnect")
		if g.runsProgram() || connectionOpen {
			leaked = append(leaked, g)
		}
	}
	if len(leaked) == 0 {
		return
	}

	// rapid calls a test flaky if its error differs between two runs, as the stacks and their order do.
	var creators []string
	for _, g := range leaked {
		creators = append(creators, g.creator())
	}
	t.Logf("weirtest: these goroutines have not ended:\n\n%s", stacksOf(leaked))
	t.Errorf("weirtest: a goroutine that %s started has outlived the test; let goroutines return when their context ends, "+
		"and close the connections that you open", slices.Min(creators))
}
