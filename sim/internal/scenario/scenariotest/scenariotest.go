// Package scenariotest runs one scenario from a test. It imports all scenarios, so the test must be in an external test package.
package scenariotest

import (
	"slices"

	"weir/sim"
	"weir/sim/plan"
)

// T is the part of testing.T that Run uses.
type T interface {
	Helper()
	Errorf(format string, args ...any)
}

// Run fails the test unless seeds pass with a scenario. They have three servers, unless the scenario is written for another number.
func Run(t T, name string, seeds ...uint64) {
	t.Helper()
	for _, seed := range seeds {
		p, err := plan.Decode(plan.Generate(seed, plan.Options{Nodes: 3, Swarm: true, Scenario: name}).Encode())
		if err != nil || !slices.Contains(plan.ScenariosOf(p), name) {
			t.Errorf("seed %d gives no valid plan with the scenario %q (error: %v); is it in the table?", seed, name, err)
			return
		}

		if r := sim.Run(p, sim.Options{}); r.Class() != "" {
			f := r.Findings[0]
			t.Errorf("%s at %d ms: %s\nreplay: weir sim --nodes 3 --scenario %s --replay %d", f.Class, f.At/1_000_000, f.Detail, name, seed)
		}
	}
}
