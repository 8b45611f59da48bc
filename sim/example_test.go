package sim_test

import (
	"fmt"

	"weir/sim"
	"weir/sim/plan"
)

// A seed determines a plan, and the plan a run: a server, its clients and the faults. The run is checked for violations, and the same seed
// reproduces it exactly.
func ExampleRun() {
	seed := uint64(17)
	first := sim.Run(plan.Generate(seed, plan.Options{}), sim.Options{})
	for _, f := range first.Findings {
		fmt.Println(f.Class, f.Detail)
	}
	second := sim.Run(plan.Generate(seed, plan.Options{}), sim.Options{})
	fmt.Println("passed:", first.Class() == "", "same run:", first.Hash == second.Hash)
	// Output: passed: true same run: true
}
