package bubble

import (
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// Tests change these variables.
var (
	// longRun is the real time for which virtual time may advance without a warning. It is a multiple of lookInterval.
	longRun = time.Minute
	// warnings is not the test's log, because go test drops that log when it times out.
	warnings io.Writer = os.Stderr
)

// warnOfLongRun shows where the test's function is. If it waits for a lost message, the timers of the servers keep virtual time going for
// ever. The test does not fail, because one that waits for a virtual month looks the same.
func (w *Watch) warnOfLongRun() {
	inside, _ := goroutines(w.id.Load())
	test := slices.DeleteFunc(inside, func(g goroutine) bool { return !g.calls("testing.tRunner") })
	fmt.Fprintf(warnings, "weirtest: one run of %s has taken %v of real time, and its virtual time still advances.\n"+
		"If it waits for something that may never happen, give that wait a timeout.\n\n%s\n\n", w.name, longRun, stacksOf(test))
}

// warnOfStandstill explains a standstill that may end by itself.
func (w *Watch) warnOfStandstill(s *Standstill) {
	fmt.Fprintf(warnings, "weirtest: one run of %s has waited for %v of real time, and goes on waiting. Its %v\n\n", w.name, s.lasted, s)
}
