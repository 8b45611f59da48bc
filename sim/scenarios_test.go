package sim

import (
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/table"
	"weir/spec/gate"
	"weir/spec/soak"
)

var (
	// rowsByRemainder run alone, and choose their story by the remainder of the seed. They need a seed for each story; see seedsAlone. The
	// other rows draw their stories at random.
	rowsByRemainder = []string{"link-queues", "overload", "thin-routes", "volumes"}
	// costlyRows run alone and take long.
	costlyRows = []string{"failover", "fleet", "handovers", "workers"}
)

// runsAlone returns how many runs a row gets if it runs alone.
func runsAlone(row *scenario.Row) int {
	const all = 10
	switch {
	case slices.Contains(rowsByRemainder, row.Name):
		return all
	case slices.Contains(costlyRows, row.Name):
		return int(soak.Cases(3, all))
	default:
		return int(soak.Cases(5, all))
	}
}

// runsShared is in how many runs each other row of the table takes part at least.
var runsShared = int(soak.Cases(1, 10))

// TestEveryScenarioPasses asks for each row until it has had its runs. A run counts for all the rows that its seed draws.
func TestEveryScenarioPasses(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()
	runs := ordinaryRuns()
	for _, row := range table.Rows {
		t.Run(row.Name, func(t *testing.T) {
			var seeds []uint64
			if row.Alone {
				seeds = seedsAlone(row)
			} else {
				seeds = missingSeeds(row, runs)
			}

			t.Parallel() // only now, because all rows share the counts
			for _, seed := range seeds {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					t.Parallel()
					runScenario(t, row.Name, 3, seed)
				})
			}
		})
	}
}

// missingSeeds returns the seeds that a row still needs, and adds their runs to the counts.
func missingSeeds(row *scenario.Row, runs map[string]int) (seeds []uint64) {
	// With the same seeds all rows would meet the same faults.
	first := uint64(crc32.ChecksumIEEE([]byte(row.Name)))
	for i := range runsShared - runs[row.Name] {
		seed := first + uint64(i)
		seeds = append(seeds, seed)
		for _, name := range table.Names(table.Of(table.Generate(seed, plan.Options{Nodes: 3, Swarm: true, Scenario: row.Name}))) {
			runs[name]++
		}
	}
	return seeds
}

// ordinaryRuns counts, for each row, the ordinary seeds of three servers that draw it. It leaves at least one run to the caller,
// so that a subtest which is selected by its name tests something.
func ordinaryRuns() map[string]int {
	runs := map[string]int{}
	for seed := range lastSeed + 1 {
		for _, name := range table.Names(table.Of(table.Generate(seed, plan.Options{Nodes: 3, Swarm: true}))) {
			runs[name] = min(runs[name]+1, runsShared-1)
		}
	}
	return runs
}

// seedsAlone returns the seeds for a row that runs alone. Progress is judged only without random faults, so only two have any. Some rows
// choose among up to eight stories by the remainder of the seed, and the other seeds have each remainder.
func seedsAlone(row *scenario.Row) (seeds []uint64) {
	const underFaults, sameStory = 2, 3 * 5 * 7 * 8
	hasFaults := func(seed uint64) bool {
		return len(table.Generate(seed, plan.Options{Nodes: 3, Swarm: true, Scenario: row.Name}).Scenario(row.Name).Faults) > 0
	}

	for seed := uint64(0); row.UnderFaults.Span > 0 && len(seeds) < underFaults; seed++ {
		if hasFaults(seed) {
			seeds = append(seeds, seed)
		}
	}
	for seed := range uint64(runsAlone(row) - len(seeds)) {
		for hasFaults(seed) {
			seed += sameStory
		}
		seeds = append(seeds, seed)
	}
	return seeds
}

func TestChosenSeedsOfScenariosPass(t *testing.T) {
	gate.Only(t, "simulates long runs")
	t.Parallel()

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

// runScenario runs a seed as it would be read from a file. A row may insist on another number of servers.
func runScenario(t *testing.T, name string, nodes int, seed uint64) {
	t.Helper()
	p, err := table.Decode(table.Generate(seed, plan.Options{Nodes: nodes, Swarm: true, Scenario: name}).Encode())
	if err != nil || !slices.Contains(table.Names(table.Of(p)), name) {
		t.Fatalf("seed %d gives no valid plan with the scenario %q (error: %v)", seed, name, err)
	}

	if r := Run(p, Options{}); r.Class() != "" {
		f := r.Findings[0]
		t.Errorf("%s at %d ms: %s\nreplay: weir sim --nodes %d --scenario %s --replay %d", f.Class, f.At/1_000_000, f.Detail, nodes, name, seed)
	}
}
