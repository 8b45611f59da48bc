package sim

import (
	"strings"
	"testing"

	"weir/sim/plan"
	"weir/spec/gate"
)

func TestFailingCallsAreOfManyKinds(t *testing.T) {
	gate.Only(t, "simulates many runs")

	const wanted, seeds = 6, 40
	kinds := map[string]bool{}
	for seed := uint64(0); seed < seeds && len(kinds) < wanted; seed++ {
		r := Run(plan.Generate(seed, plan.Options{Swarm: true, Scenario: "failing-calls"}), Options{Keep: true})
		if r.Class() != "" {
			t.Fatalf("%+v\nreplay: weir sim --scenario failing-calls --replay %d", r.Findings[0], seed)
		}
		for _, record := range r.Trace.Records {
			if _, failure, found := strings.Cut(record.Text, " fails a call during "); found {
				_, call, _ := strings.Cut(failure, ": ")
				kinds[strings.Fields(call)[0]] = true
			}
		}
	}
	if len(kinds) < wanted {
		t.Errorf("%d seeds have failed only the calls %v", seeds, kinds)
	}
}
