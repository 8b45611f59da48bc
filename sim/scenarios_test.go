package sim

import (
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"weir/sim/internal/table"
	"weir/sim/plan"
)

// seedsPerScenario is in how many runs each row of the table takes part at least.
const seedsPerScenario = 10

// TestEveryScenarioPasses asks for each row until it has had its runs. A run counts for all the rows that its seed draws.
func TestEveryScenarioPasses(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many runs")
	}
	runs := map[string]int{}
	for _, row := range table.Rows {
		t.Run(row.Name, func(t *testing.T) {
			var seed uint64
			if !row.Alone {
				// With the same seeds all these rows would meet the same faults.
				seed = uint64(crc32.ChecksumIEEE([]byte(row.Name)))
			}

			// Some rows take their stories in turn, so the seeds are consecutive.
			for ; runs[row.Name] < seedsPerScenario; seed++ {
				for _, name := range runScenario(t, row.Name, 3, seed) {
					runs[name]++
				}
			}
		})
	}
}

func TestChosenSeedsOfScenariosPass(t *testing.T) {
	for _, c := range []struct {
		scenario string
		nodes    int
		seed     uint64
	}{
		{"causes", 1, 26}, // a checkpoint fails on a full disk, and its stream then gets a message every five seconds
		{"thin-mirrors", 3, 12}, {"thin-mirrors", 3, 21}, {"thin-mirrors", 3, 155},
	} {
		t.Run(fmt.Sprint(c.scenario, "/", c.seed), func(t *testing.T) { runScenario(t, c.scenario, c.nodes, c.seed) })
	}
}

// runScenario runs a seed as it would be read from a file, and returns all its scenarios. A row may insist on another number of servers.
func runScenario(t *testing.T, name string, nodes int, seed uint64) []string {
	t.Helper()
	p, err := plan.Decode(plan.Generate(seed, plan.Options{Nodes: nodes, Swarm: true, Scenario: name}).Encode())
	if err != nil || !slices.Contains(plan.ScenariosOf(p), name) {
		t.Fatalf("seed %d gives no valid plan with the scenario %q (error: %v)", seed, name, err)
	}

	if r := Run(p, Options{}); r.Class() != "" {
		f := r.Findings[0]
		t.Errorf("%s at %d ms: %s\nreplay: weir sim --nodes %d --scenario %s --replay %d", f.Class, f.At/1_000_000, f.Detail, nodes, name, seed)
	}
	return plan.ScenariosOf(p)
}
