package simulate

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/sim/plan"
	"weir/sim/schema"
	"weir/spec/gate"
)

func TestScenarioFlags(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	for _, c := range []struct {
		options Options
		code    int
		want    string
	}{
		{Options{Scenario: "reload", Seeds: 1}, 0, `1 passed, 0 failed`},
		{Options{Scenario: "reload", ListScenarios: true, From: 5, Seeds: 3}, 0, `(?m)^reload +3 of 3 seeds  5 6 7 +While reloads change .*\.$`},
		{Options{Scenario: "relaod"}, 2, `no scenario "relaod"; the scenarios are .*reload`},
		{Options{Scenario: "growth", Nodes: 1}, 2, `try it with --nodes 3`},
	} {
		var out strings.Builder
		if code := Main(c.options, &out); code != c.code || !regexp.MustCompile(c.want).MatchString(out.String()) {
			t.Errorf("exit code %d and output %q, want %d and %s", code, &out, c.code, c.want)
		}
	}
}

func TestManualDescribesEveryScenarioInItsSection(t *testing.T) {
	descriptions := scenarioDescriptions()
	if described, exist := slices.Sorted(maps.Keys(descriptions)), slices.Sorted(slices.Values(schema.Scenarios())); !slices.Equal(described, exist) {
		t.Errorf("docs/internals/scenarios.md describes\n%v\nbut the simulator has\n%v", described, exist)
	}

	page, err := os.ReadFile("../../../docs/internals/scenarios.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Scenarios that run alone\n")
	for _, name := range schema.Scenarios() {
		alone := plan.Generate(0, plan.Options{Nodes: 3, Scenario: name}).TakenOver()
		if listed := strings.Contains(section, "\n| `"+name+"` |"); listed != alone {
			t.Errorf("%s runs alone: %v, but docs/internals/scenarios.md says: %v", name, alone, listed)
		}
	}
}
