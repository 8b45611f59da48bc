package simulate

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"weir/sim/plan"
)

// seedsListed is how many seeds the list of scenarios names for each.
const seedsListed = 20

// listScenarios prints how many of the seeds draw each scenario, and the first of them. It runs none.
func listScenarios(o *Options, stdout io.Writer) {
	drawnBy := map[string][]uint64{}
	for i := range o.Seeds {
		for _, name := range plan.ScenariosOf(plan.Generate(o.From+i, o.generate())) {
			drawnBy[name] = append(drawnBy[name], o.From+i)
		}
	}

	for _, name := range plan.Scenarios() {
		seeds := drawnBy[name]
		first := strings.Trim(fmt.Sprint(seeds[:min(len(seeds), seedsListed)]), "[]")
		if len(seeds) > seedsListed {
			first += " ..."
		}
		fmt.Fprintf(stdout, "%-16s %4d of %d seeds  %s\n", name, len(seeds), o.Seeds, first)
	}
}

// checkScenario returns an error if the seeds cannot have the scenario that the options ask for.
func checkScenario(o *Options) error {
	switch {
	case o.Scenario == "":
		return nil
	case !slices.Contains(plan.Scenarios(), o.Scenario):
		return fmt.Errorf("there is no scenario %q, there are %s", o.Scenario, strings.Join(plan.Scenarios(), ", "))
	case !slices.Contains(plan.ScenariosOf(plan.Generate(o.From, o.generate())), o.Scenario):
		return fmt.Errorf("the scenario %q cannot be combined with these flags; try it with --nodes 3 and without --profile", o.Scenario)
	}
	return nil
}
