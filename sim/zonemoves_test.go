package sim

import (
	"maps"
	"testing"

	"weir/sim/internal/invariant"
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/spec/gate"
)

// A joint configuration lasts for a few ticks, so seeds would go on passing if their faults no longer met one.
func TestFaultsMeetJointConfigurationsAndStandbys(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	const name, runsMax = "zone-moves", 60
	wanted := map[string]int{invariant.JointStream: 15, invariant.JointCatalog: 2, invariant.CatalogStandby: 10}
	met := map[string]int{}
	for seed, runs := uint64(0), 0; len(wanted) > 0; seed++ {
		if runs == runsMax {
			t.Fatalf("the faults of %d runs have met %v, want at least %v", runs, met, wanted)
		}
		p := table.Generate(seed, plan.Options{Nodes: 3, Swarm: true, Scenario: name})
		if len(p.Scenario(name).Faults) == 0 {
			continue
		}
		runs++

		r := Run(p, Options{})
		if r.Class() != "" {
			t.Errorf("%s: %s\nreplay: weir sim --nodes 3 --scenario %s --replay %d", r.Class(), r.Findings[0].Detail, name, seed)
		}
		for state, faults := range r.Trace.Tally.Met {
			met[state] += faults
		}
		maps.DeleteFunc(wanted, func(state string, faults int) bool { return met[state] >= faults })
	}
}
