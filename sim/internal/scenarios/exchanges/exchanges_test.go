package exchanges

import (
	"fmt"
	"testing"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/trace"
	"weir/sim/world"
)

func startRun(seed uint64, servers int) *run {
	p := plan.Healthy(seed, servers)
	r := newRun(&scenario.Env{Scenario: &plan.Scenario{Name: Row.Name}, Plan: p, World: world.New(p, &trace.Trace{})})
	r.rand = keyed.Key(seed).Rand("test")
	return r
}

func TestEveryExchangePasses(t *testing.T) {
	for i, x := range exchanges {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprintf("exchange=%d/servers=%d", i, servers), func(t *testing.T) {
				r := startRun(uint64(i), servers)
				x.perform(r)
				r.conclude()
				r.expectRest()
				if f := r.Failure(); f != nil {
					t.Errorf("%s: %s", f.Class, f.Detail)
				}
			})
		}
	}
}

func TestDeviationsAreFound(t *testing.T) {
	const timedOut = "408 Request Timeout, Nats-Pending-Messages: 1, Nats-Pending-Bytes: 0"
	for _, c := range []struct {
		name, class string
		// expect is given a pull request that has just been sent, and expires after two beats.
		expect func(in *inbox, now time.Duration)
	}{
		{"another status", classWrong, func(in *inbox, now time.Duration) { in.expectAt(now+2*beat, "404 No Messages") }},
		{"an early status", classTiming, func(in *inbox, now time.Duration) { in.expectAt(now+3*beat, timedOut) }},
		{"a late status", classTiming, func(in *inbox, now time.Duration) { in.expectAt(now+beat, timedOut) }},
		{"an unexpected status", classWrong, func(in *inbox, now time.Duration) { in.run.sleepUntil(now + 2*beat) }},
	} {
		r := startRun(1, 1)
		c.expect(r.newStream(nil).newConsumer(nil).pull(object{"expires": 2 * beat}), r.Now())
		r.conclude()
		if f := r.Failure(); f == nil || f.Class != c.class {
			t.Errorf("%s is reported as %+v, want the class %s", c.name, f, c.class)
		}
	}
}
