package sim

import (
	"testing"

	"weir/sim/plan"
)

// TestOneServerBecomesAClusterAndBack has a server with streams restart as the first one of a cluster, and the streams get replicas on the others.
// In the end one of the three goes on alone.
func TestOneServerBecomesAClusterAndBack(t *testing.T) {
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
