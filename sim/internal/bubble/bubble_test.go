package bubble

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// These tests read real stack dumps, so they fail if a release of Go changes their text.

// report is a T that keeps its errors to itself.
type report struct {
	*testing.T
	errors string
}

func (r *report) Errorf(format string, args ...any) { r.errors += fmt.Sprintf(format, args...) }

// run runs a test whose deadline has come, so that it waits for no standstill to end.
func run(t *testing.T, test func()) (*Standstill, *report) { return runUntil(t, time.Now(), test) }

func runUntil(t *testing.T, deadline time.Time, test func()) (*Standstill, *report) {
	r := &report{}
	return Run(deadline, func(w *Watch) {
		synctest.Test(t, func(t *testing.T) {
			r.T = t
			w.Enter(r)
			if Current() != w {
				t.Error("the stack dump does not name the bubble")
				return
			}
			test()
		})
	}), r
}

func TestEachCauseIsRecognized(t *testing.T) {
	var mu sync.Mutex
	var rw sync.RWMutex
	var stop atomic.Bool
	outer := make(chan struct{})
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-outer
		}
	}))
	get := func(path string) {
		if response, err := (&http.Client{Transport: &http.Transport{}}).Get(web.URL + path); err == nil {
			_ = response.Body.Close() // it is empty
		}
	}

	for _, c := range []struct {
		name  string
		block func()
		want  cause
	}{
		{name: "Mutex", block: func() { mu.Lock(); go mu.Lock() }, want: ownMutex},
		{name: "RWMutex", block: func() { rw.Lock(); go rw.RLock() }, want: ownMutex},
		{name: "httptest", block: func() { httptest.NewServer(nil) }, want: listener},
		{name: "keep-alive", block: func() { get("/") }, want: idleHTTP},
		{name: "slow response", block: func() { get("/slow") }, want: realWorld},
		{name: "outer channel", block: func() { <-outer }, want: realWorld},
		{name: "deadlock", block: func() { select {} }, want: deadlock},
		{name: "loop", want: working, block: func() {
			for !stop.Load() {
			}
			select {}
		}},
	} {
		// The other causes keep their limits, because a busy machine may take long to reach the wait.
		usual := causes[c.want].limit
		causes[c.want].limit = lookInterval
		standstill, _ := run(t, func() {
			c.block()
			time.Sleep(time.Second)
		})
		causes[c.want].limit = usual
		if standstill == nil || standstill.cause != c.want || standstill.Unavoidable() || !strings.Contains(standstill.String(), ".go:") {
			t.Errorf("%s: got %v\nwant that %s", c.name, standstill, causes[c.want].what)
		}
	}
	stop.Store(true)
}

func TestOnlyLooksCountTowardsTheLimit(t *testing.T) {
	query := goroutine{state: "IO wait"}
	inLibrary := goroutine{state: "sync.Mutex.Lock", text: "\ngithub.com/nats-io/nats.go/jetstream.f()"}
	inProgram := goroutine{state: "sync.Mutex.Lock", text: "\nshop.handle()" + inLibrary.text}
	for _, c := range []struct {
		name            string
		inside, outside []goroutine
		limit, want     time.Duration
		unavoidable     bool
	}{
		{name: "a slow query", inside: []goroutine{query}, want: time.Minute},
		{name: "a slow query with a limit", inside: []goroutine{query}, limit: time.Hour, want: time.Hour},
		{name: "a slow query under mutexes", inside: []goroutine{inLibrary, query, inProgram}, want: time.Minute},
		{name: "a busy machine", inside: []goroutine{inLibrary, {state: "runnable"}}, want: 5 * time.Minute},
		{name: "a callback", inside: []goroutine{inProgram}, want: 10 * time.Second},
		{name: "nats.go", inside: []goroutine{inLibrary}, limit: time.Hour, want: 2 * lookInterval, unavoidable: true},
		{name: "both mutexes", inside: []goroutine{inProgram, inLibrary}, want: 10 * time.Second, unavoidable: true},
		{name: "a collection", inside: []goroutine{inLibrary}, outside: []goroutine{{state: "GC assist wait"}}, want: 2 * time.Second, unavoidable: true},
	} {
		var s stall
		var standstill *Standstill
		var lasted time.Duration
		for ; standstill == nil; lasted += lookInterval {
			standstill = s.look(c.inside, c.outside, c.limit)
		}
		if lasted != c.want || standstill.Unavoidable() != c.unavoidable {
			t.Errorf("%s: after %v, want %v: %v", c.name, lasted, c.want, standstill)
		}
	}
}

// warning is a writer that keeps its last text, and then calls a function if it has one.
type warning struct {
	text atomic.Value
	then func()
}

func (w *warning) Write(text []byte) (int, error) {
	w.text.Store(string(text))
	if w.then != nil {
		w.then()
	}
	return len(text), nil
}

func TestLongRunIsNamedAndGoesOn(t *testing.T) {
	defer func(d time.Duration, w io.Writer) { longRun, warnings = d, w }(longRun, warnings)
	var got warning
	longRun, warnings = lookInterval, &got

	standstill, _ := run(t, func() {
		w := Current()
		for got.text.Load() == nil {
			time.Sleep(time.Microsecond)
			w.Progress()
		}
	})
	text := fmt.Sprint(got.text.Load())
	if standstill != nil || !strings.Contains(text, "one run of "+t.Name()) || !strings.Contains(text, "bubble_test.go:") {
		t.Errorf("the warning is %q; the standstill is %v", text, standstill)
	}
}

func TestWaitsThatMayEndAreNamedAndGoOn(t *testing.T) {
	usual, stderr := causes, warnings
	defer func() { causes, warnings = usual, stderr }()
	causes[realWorld].limit, causes[ownMutex].limit = lookInterval, lookInterval
	later := time.Now().Add(time.Hour)

	for _, c := range []struct {
		name               string
		deadline           time.Time
		limit              time.Duration
		mutex, anotherTest bool
		goesOn             bool
	}{
		{name: "a query", deadline: later, goesOn: true},
		{name: "a query without a deadline", goesOn: true},
		{name: "a query at the deadline", deadline: time.Now()},
		{name: "a query beyond the test's limit", deadline: later, limit: lookInterval},
		{name: "a mutex", deadline: later, mutex: true},
		{name: "a mutex beside another test", deadline: later, mutex: true, anotherTest: true, goesOn: true},
	} {
		var mu sync.Mutex
		mu.Lock()
		answered := make(chan struct{})
		got := warning{then: func() { close(answered); mu.Unlock() }}
		warnings = &got

		ended := make(chan *Standstill, 1)
		watch := func() {
			standstill, _ := runUntil(t, c.deadline, func() {
				Current().SetLimit(c.limit)
				if c.mutex {
					mu.Lock()
				}
				<-answered
			})
			ended <- standstill
		}
		if c.anotherTest {
			go watch() // so the goroutine of this test is the other one
		} else {
			watch()
		}

		standstill, text := <-ended, fmt.Sprint(got.text.Load())
		if (standstill == nil) != c.goesOn || strings.Contains(text, "bubble_test.go:") != c.goesOn {
			t.Errorf("%s: the warning is %q; the standstill is %v", c.name, text, standstill)
		}
	}
}

func leak() { go func() { select {} }() }

func TestOnlyGoroutinesThatNeverEndAreLeaks(t *testing.T) {
	for _, c := range []struct {
		name, want string
		test       func()
	}{
		{name: "asleep", test: func() { go time.Sleep(time.Hour) }},
		{name: "timer", test: func() { time.AfterFunc(time.Millisecond, leak) }},
		{name: "blocked", test: leak, want: "bubble.leak started"},
	} {
		standstill, r := run(t, c.test)
		if standstill != nil || (r.errors == "") != (c.want == "") || !strings.Contains(r.errors, c.want) {
			t.Errorf("%s: the error is %q, want %q; the standstill is %v", c.name, r.errors, c.want, standstill)
		}
	}
}
