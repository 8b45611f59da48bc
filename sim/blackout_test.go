package sim

import (
	"testing"

	"weir/sim/plan"
	"weir/spec/gate"
)

// TestBlackoutCostsTheNewestMessages has servers that sync at an interval lose power together: what they had acknowledged before the last
// sync is there afterwards, and everything that they acknowledge then.
func TestBlackoutCostsTheNewestMessages(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for seed := range uint64(4) {
		p := plan.Generate(seed, plan.Options{Nodes: 3, Profile: "calm"})
		p.Porcupine = false
		p.Blackout()
		if r := Run(p, Options{}); r.Class() != "" {
			t.Errorf("seed %d: %s: %s", seed, r.Class(), r.Findings[0].Detail)
		}
	}
}
