package bubble

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// cause is what keeps virtual time from advancing. If goroutines have different causes, the largest explains the standstill, because a
// goroutine that works or waits for the real world may hold the mutex that the others want.
type cause int

const (
	natsMutex cause = iota
	ownMutex
	idleHTTP
	listener
	realWorld
	working
	deadlock
)

// causes has the default limit and the explanation of each cause. The more likely a wait is to end by itself, the longer is its limit.
var causes = [...]struct {
	limit        time.Duration
	what, remedy string
}{
	natsMutex: {
		limit:  2 * time.Second,
		what:   "a goroutine waits for a mutex that nats.go holds during a request",
		remedy: "Create watchers and ordered consumers before the faults begin, or test in real time with weirtest.Start.",
	},
	ownMutex: {
		limit:  10 * time.Second,
		what:   "a goroutine waits for a mutex",
		remedy: "Unlock the mutex before a request or a sleep, or use a channel with a capacity of 1 as the lock.",
	},
	idleHTTP: {
		limit:  10 * time.Second,
		what:   "an HTTP client keeps a real connection alive",
		remedy: "Set DisableKeepAlives in the client's http.Transport.",
	},
	listener: {
		limit:  10 * time.Second,
		what:   "a goroutine listens on a real socket, as httptest.NewServer does",
		remedy: "Start that server before Check or Simulate, or call its handler directly with an httptest.NewRecorder.",
	},
	realWorld: {
		limit:  time.Minute,
		what:   "a goroutine waits for real I/O, or for a channel that was made outside virtual time",
		remedy: "Make channels and contexts inside the test's function, and let no goroutine wait on an idle socket.",
	},
	working: {
		limit:  5 * time.Minute,
		what:   "a goroutine runs without ever waiting",
		remedy: "Sleep between retries, and leave a loop when its channel is closed or its context has ended.",
	},
	deadlock: {
		what:   "all goroutines are blocked, and no timer is set",
		remedy: "Give the wait a timeout, or start the servers again before it.",
	},
}

func (c cause) String() string { return causes[c].what }

// causeOf classifies a goroutine that is not durably blocked. requesting says whether the bubble waits for the response to an HTTP request.
func causeOf(g goroutine, requesting bool) cause {
	switch {
	case g.works():
		return working
	case g.waitsForMutex() && slices.IndexFunc(g.callers(), inNATS) == 0:
		return natsMutex
	case g.waitsForMutex():
		return ownMutex
	case g.calls("net.(*netFD).accept"), g.calls("net/http.(*conn).serve"):
		return listener
	case g.calls("net/http.(*persistConn).readLoop") && !requesting:
		return idleHTTP
	}
	return realWorld
}

// Standstill says why a bubble was abandoned.
type Standstill struct {
	cause      cause
	goroutines []goroutine
	lasted     time.Duration
	// mayEnd is set if a slow but correct test looks the same, unless the test has set a limit of its own.
	mayEnd bool
}

// Unavoidable reports whether a mutex of nats.go has caused the standstill, which can happen to a correct test of a correct program.
func (s *Standstill) Unavoidable() bool { return s.cause == natsMutex }

// String returns the cause, the remedy and the stacks.
func (s *Standstill) String() string {
	text := fmt.Sprintf("virtual time stands still, because %v.\n%s\n", s.cause, causes[s.cause].remedy)
	switch {
	case s.mayEnd:
		text += "The test fails just before the -timeout of go test. To fail sooner, pass the option weirtest.StandstillLimit.\n"
	case s.lasted > 0:
		text += fmt.Sprintf("If the goroutine only needs more than %v of real time, pass the option weirtest.StandstillLimit.\n", s.lasted)
	}
	return text + "\n" + stacksOf(s.goroutines)
}

// lookInterval is the real time between two looks at a bubble.
const lookInterval = 50 * time.Millisecond

// stall follows a bubble that makes no progress. It counts looks instead of reading a clock, so that the time for which a debugger or a busy
// machine stops the process does not count.
type stall struct{ lasted [len(causes)]time.Duration }

// look takes the goroutines of one more look, and returns the standstill once its cause has lasted too long. A limit of 0 means the default.
func (s *stall) look(inside, outside []goroutine, limit time.Duration) *Standstill {
	requesting := slices.ContainsFunc(inside, func(g goroutine) bool { return g.calls("net/http.(*persistConn).roundTrip") })
	var blockers [len(causes)][]goroutine
	var largest cause
	for _, g := range inside {
		if !g.durablyBlocked() {
			c := causeOf(g, requesting)
			blockers[c] = append(blockers[c], g)
			largest = max(largest, c)
		}
	}
	if len(blockers[largest]) == 0 {
		return nil
	}
	s.lasted[largest] += lookInterval

	byDefault := limit == 0
	limit = cmp.Or(limit, causes[largest].limit)
	if largest == natsMutex {
		// Only the bubble can release such a mutex, so a second look is enough. But the holder seems to be outside the bubble while it helps the
		// garbage collector.
		limit = 2 * lookInterval
		if slices.ContainsFunc(outside, goroutine.works) {
			limit = causes[natsMutex].limit
		}
	}
	if s.lasted[largest] < limit {
		return nil
	}

	// The program's own mutex may be held by the goroutine that nats.go has stopped.
	if largest <= ownMutex && len(blockers[natsMutex]) > 0 {
		return &Standstill{cause: natsMutex, goroutines: blockers[natsMutex]}
	}

	// Many short database calls look like one endless call, and a parallel test may hold the mutex.
	mayEnd := largest >= realWorld || largest == ownMutex && slices.ContainsFunc(outside, goroutine.runsTest)
	return &Standstill{cause: largest, goroutines: blockers[largest], lasted: limit, mayEnd: mayEnd && byDefault}
}

// Tally counts the runs of a test, and those among them that were skipped at an unavoidable standstill.
type Tally struct {
	Runs, Skipped int
	// Example is the standstill of the last skipped run.
	Example *Standstill
}

// Add counts a result of Run.
func (t *Tally) Add(s *Standstill) {
	t.Runs++
	if s != nil && s.Unavoidable() {
		t.Skipped++
		t.Example = s
	}
}

// MostSkipped reports whether so many runs were skipped that the test proves too little.
func (t *Tally) MostSkipped() bool { return 2*t.Skipped > t.Runs }
