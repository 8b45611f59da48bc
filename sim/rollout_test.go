package sim

import (
	"testing"

	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/gate"
)

// TestRolloutThatTrustsHealthLosesNothing wipes one server after another under load, each as soon as the one before is healthy.
func TestRolloutThatTrustsHealthLosesNothing(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for _, seed := range []uint64{1, 6} {
		p := plan.Generate(seed, plan.Options{Nodes: 3, Profile: "calm"})
		p.Faults = nil
		p.MakeRollout()
		var w *world.World
		r := Run(p, Options{Watch: func(started *world.World, _ *trace.Trace) { w = started }})
		if r.Class() != "" {
			t.Fatalf("seed %d: %s: %s", seed, r.Class(), r.Findings[0].Detail)
		}
		if wipes := w.Boots() - p.Nodes; wipes < p.Nodes {
			t.Errorf("seed %d: the rollout is stuck after %d servers", seed, wipes)
		}
	}
}
