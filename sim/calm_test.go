package sim

import (
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/spec/soak"
)

// calmPlan returns a plan of three servers for a test to rewrite. Scenarios are much of the cost of a run, so only every fourth
// seed has any, and only in the full soak.
func calmPlan(seed uint64) *plan.Plan {
	options := plan.Options{Nodes: 3, Profile: "calm"}
	if seed%4 == 0 && soak.Full() {
		return table.Generate(seed, options)
	}
	return plan.Generate(seed, options)
}
