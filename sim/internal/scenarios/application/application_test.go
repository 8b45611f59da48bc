package application_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"weir/sim"
	"weir/sim/internal/scenario"
	"weir/sim/question"
	"weir/spec/gate"
)

func unchanged(c scenario.Clients) scenario.Clients { return c }

func answerOf(r *sim.Result) *question.Answer { return r.Seen.Answer.(*question.Answer) }

// withAdmin replaces the client that creates and reads the streams.
type withAdmin struct {
	scenario.Clients
	admin scenario.Client
}

func (c withAdmin) Admin() scenario.Client { return c.admin }

// refusedAdmin gets an error for each request until a virtual time.
type refusedAdmin struct {
	scenario.Client
	until time.Duration
}

func (c refusedAdmin) Ask(r scenario.Request, done func(*scenario.Answer)) {
	if c.Now() < int64(c.until) {
		done(&scenario.Answer{Payload: []byte(`{"error":{"code":400,"description":"not yet"}}`)})
		return
	}
	c.Client.Ask(r, done)
}

func TestALongSetUpDelaysThePlanAndAStuckOneSaysWhy(t *testing.T) {
	const plan = "servers: 1\nduration: 1s\nclients: [{publish: A, expect: {acknowledged: 10}}]"
	readyAfter := func(d time.Duration) *sim.Result {
		return runSeed(t, plan, 0, func(c scenario.Clients) scenario.Clients { return withAdmin{c, refusedAdmin{c.Admin(), d}} })
	}

	if r := readyAfter(question.SetupTimeout / 2); r.Class() != "" {
		t.Errorf("after a long set-up, the findings are %v", r.Findings)
	}
	if r := readyAfter(2 * question.SetupTimeout); r.Class() != "invalid-plan" || !strings.Contains(r.Findings[0].Detail, "not yet") {
		t.Errorf("in a stuck set-up, the findings are %v", r.Findings)
	}
}

// watchedAdmin notes for each subject whether the checker of answers has excused its last request.
type watchedAdmin struct {
	scenario.Client
	excused map[string]bool
}

func (c watchedAdmin) Ask(r scenario.Request, done func(*scenario.Answer)) {
	c.Client.Ask(r, func(a *scenario.Answer) {
		c.excused[r.Subject] = c.Disturbed()
		done(a)
	})
}

// On a slow network, a cluster that is still forming can take longer to answer than the checker allows.
func TestOnlyTheRequestsOfTheSetUpAreExcused(t *testing.T) {
	gate.Only(t, "simulates a cluster with logs of production size")

	excused := map[string]bool{}
	r := runSeed(t, "duration: 1s\nclients: [{publish: A}, {consume: A}]", 0, func(c scenario.Clients) scenario.Clients {
		return withAdmin{c, watchedAdmin{c.Admin(), excused}}
	})
	want := map[string]bool{
		"$JS.API.STREAM.CREATE.A": true, "$JS.API.CONSUMER.CREATE.A.workers2": true,
		"$JS.API.STREAM.INFO.A": false, "$JS.API.DIRECT.GET.A": false,
	}
	if r.Class() != "" || !maps.Equal(excused, want) {
		t.Errorf("the findings are %v, and the excuses are %v, want %v", r.Findings, excused, want)
	}
}

func TestEveryFaultMeetsARareClientUnlessItsMessagesAreLarge(t *testing.T) {
	const plan = `
servers: 1
duration: 4s
clients: [{publish: A, every: 1m, size: %s}]
faults: [{at: 1s, pause: 1, for: 1ms}, {at: 2s, pause: 1, for: 1ms}, {at: 3s, pause: 1, for: 1ms}]`

	for size, want := range map[string]int{"1KB": 3, "512KB": 2} {
		if met := answerOf(runSeed(t, fmt.Sprintf(plan, size), 1, unchanged)).Met; met != want {
			t.Errorf("with messages of %s, %d faults have met a request, want %d", size, met, want)
		}
	}
}

func TestAStallThatNeverEndsMissesItsExpectation(t *testing.T) {
	const plan = `
servers: 1
duration: 6s
clients: [{publish: A, messages: 2, every: 1s, timeout: 1s, retries: %d, expect: {longest_stall: 4s}}]
faults: [{at: 500ms, pause: 1, for: 2s}]`

	for retries, want := range []string{question.ExpectationMissed, ""} {
		if r := runSeed(t, fmt.Sprintf(plan, retries), 0, unchanged); r.Class() != want {
			t.Errorf("with %d retries, the findings are %v, want the class %q", retries, r.Findings, want)
		}
	}
}

// A client without retries that sends every five seconds stalls for that long after an error, also if its request was sent early.
func TestATimedRequestThatFailsDoesNotLengthenTheStall(t *testing.T) {
	const plan = `
servers: 1
duration: %s
clients: [{publish: A, every: 5s, timeout: 1s, expect: {longest_stall: 5100ms}}]
faults: [{at: 1s, pause: 1, for: 2s}]`

	for _, duration := range []string{"8s", "12s"} {
		r := runSeed(t, fmt.Sprintf(plan, duration), 1, unchanged)
		if calls := answerOf(r).Calls; r.Class() != "" || !calls[1].Failed {
			t.Errorf("in %s, the findings are %v, and the calls are %v", duration, r.Findings, calls)
		}
	}
}

func TestOnlyAFaultThatShowsNothingGetsANote(t *testing.T) {
	const plan = `
servers: 2
duration: 3s
clients: [{publish: A, server: 1, messages: 3}, {consume: A, server: 1}, {consume: A, server: 1, work: 1ms}]
faults: [{at: 1s, disconnect: all}, {at: 2s, kill_workers: A, for: 1ms}]`

	notes := answerOf(runSeed(t, plan, 0, unchanged)).Notes
	if len(notes) != 1 || !strings.HasPrefix(notes[0], "consume A (a) needs no time") {
		t.Errorf("the notes are %q", notes)
	}
}
