package sim

import (
	"testing"

	"weir/sim/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

// TestStreamsShrinkWhileAServerIsGone has streams give up replicas when one of them is on a server that never comes back.
func TestStreamsShrinkWhileAServerIsGone(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for seed := range soak.Cases(1, 3) {
		p := plan.Generate(seed, plan.Options{Nodes: 3, Profile: "calm"})
		p.Porcupine = false
		p.Shrunk()
		if r := Run(p, Options{}); r.Class() != "" {
			t.Errorf("seed %d: %s: %s", seed, r.Class(), r.Findings[0].Detail)
		}
	}
}
