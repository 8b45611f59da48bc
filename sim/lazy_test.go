package sim

import (
	"testing"

	"weir/sim/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

// TestPowerLossInLazyModeCostsTheClusterNothing has servers that sync at an interval lose power one at a time.
func TestPowerLossInLazyModeCostsTheClusterNothing(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for seed := range soak.Cases(1, 3) {
		p := plan.Generate(seed, plan.Options{Nodes: 3, Profile: "calm"})
		p.Porcupine = false
		p.Lazy()
		if r := Run(p, Options{}); r.Class() != "" {
			t.Errorf("seed %d: %s: %s", seed, r.Class(), r.Findings[0].Detail)
		}
	}
}
