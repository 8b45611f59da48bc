package sim

import (
	"testing"

	"weir/sim/plan"
	"weir/spec/gate"
)

// TestOneServerBecomesAClusterAndBack restarts a standalone server as the first of a cluster, and replicates its streams to the others. In
// the end one of the three continues standalone.
func TestOneServerBecomesAClusterAndBack(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for seed := range uint64(3) {
		p := plan.Generate(seed, plan.Options{Nodes: 3, Profile: "calm"})
		p.Porcupine = false
		p.Grown()
		p.Cluster.EndsAlone = 1 + int(seed)
		if r := Run(p, Options{}); r.Class() != "" {
			t.Errorf("seed %d: %s: %s", seed, r.Class(), r.Findings[0].Detail)
		}
	}
}
