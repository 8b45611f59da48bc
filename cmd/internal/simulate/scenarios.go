package simulate

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"weir/docs"
	"weir/sim/plan"
	"weir/sim/schema"
)

// seedsListed is how many seeds the list of scenarios names for each.
const seedsListed = 3

// scenarioRow finds the name and the description of a scenario in a table of the manual.
var scenarioRow = regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| (.+) \\|$")

// scenarioDescriptions returns a sentence for each scenario, by name. They come from the manual, so that the page and the list cannot differ.
func scenarioDescriptions() map[string]string {
	descriptions := map[string]string{}
	for _, page := range docs.Pages() {
		if page.Topic != "scenarios" {
			continue
		}
		for _, row := range scenarioRow.FindAllStringSubmatch(page.Text, -1) {
			descriptions[row[1]] = strings.ReplaceAll(row[2], "`", "")
		}
	}
	return descriptions
}

// listScenarios prints a line for each scenario: its name, how many of the seeds draw it, the first of these seeds, and what it checks.
// It runs no seed.
func listScenarios(o *Options, stdout io.Writer) {
	drawnBy := map[string][]uint64{}
	for i := range o.Seeds {
		for _, name := range schema.ScenariosOf(plan.Generate(o.From+i, o.generate())) {
			drawnBy[name] = append(drawnBy[name], o.From+i)
		}
	}

	descriptions := scenarioDescriptions()
	for _, name := range schema.Scenarios() {
		seeds := drawnBy[name]
		first := strings.Trim(fmt.Sprint(seeds[:min(len(seeds), seedsListed)]), "[]")
		if len(seeds) > seedsListed {
			first += " ..."
		}
		fmt.Fprintf(stdout, "%-17s %4d of %d seeds  %-15s  %s\n", name, len(seeds), o.Seeds, first, descriptions[name])
	}
}

// checkScenario returns an error if the seeds cannot have the scenario that the options ask for.
func checkScenario(o *Options) error {
	switch {
	case o.Scenario == "":
		return nil
	case !slices.Contains(schema.Scenarios(), o.Scenario):
		return fmt.Errorf("there is no scenario %q; the scenarios are %s", o.Scenario, strings.Join(schema.Scenarios(), ", "))
	case !slices.Contains(schema.ScenariosOf(plan.Generate(o.From, o.generate())), o.Scenario):
		return fmt.Errorf("the scenario %q cannot be combined with these flags; try it with --nodes 3 and without --profile", o.Scenario)
	}
	return nil
}
