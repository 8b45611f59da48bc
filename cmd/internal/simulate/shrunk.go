package simulate

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"weir/sim"
	"weir/sim/explorer"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
	"weir/sim/plants"
	"weir/sim/shrink"
)

// classOf runs a plan and returns the class of its failure, or "".
func classOf(p *plan.Plan) string { return sim.Run(p, sim.Options{}).Class() }

// shrinkPlants shrinks the first failing plan of each plant, and prints the sizes with their median and 90th percentile. A shrunk plan
// fails the survey if it no longer needs its plant. With o.Dir, each gets a page of the explorer there.
func shrinkPlants(o *Options, stdout io.Writer) int {
	var faults, ops []int
	failed := 0
	fmt.Fprintf(stdout, "%-32s %-26s %4s %6s %10s %5s\n", "plant", "checker", "seed", "faults", "operations", "runs")
	for _, p := range o.selectedPlants() {
		if p.Checker == byTests || p.Checker == byCrashes || o.Plant == knownPlant && p.Missing != "" {
			continue
		}
		small, err := shrinkPlant(o, &p, stdout)
		if err != nil {
			fmt.Fprintf(stdout, "%-32s %v\n", p.Name, err)
			failed++
			continue
		}
		f, n := shrink.Size(small)
		faults, ops = append(faults, f), append(ops, n)
	}
	if len(ops) > 0 {
		fmt.Fprintf(stdout, "median: %d faults, %d operations; 90th percentile: %d faults, %d operations\n",
			percentile(faults, 50), percentile(ops, 50), percentile(faults, 90), percentile(ops, 90))
	}
	return conclude(len(ops), failed, stdout)
}

func shrinkPlant(o *Options, p *plants.Plant, stdout io.Writer) (*plan.Plan, error) {
	plants.Activate(p)
	defer plants.Activate(nil)
	found := surveyPlant(o, p)
	if found.caught == 0 {
		return nil, fmt.Errorf("not caught by %d seeds", found.seeds)
	}
	small, runs := shrink.Shrink(found.plan, found.checker, shrinkRuns, classOf)
	faults, ops := shrink.Size(small)
	fmt.Fprintf(stdout, "%-32s %-26s %4d %6d %10d %5d\n", p.Name, found.checker, found.first, faults, ops, runs)
	if base := filepath.Join(o.Dir, p.Name); o.Dir != "" {
		recorded, _ := recording.Run(small, sim.Options{})
		err := cmp.Or(os.MkdirAll(o.Dir, 0o755), os.WriteFile(base+".json", small.Encode(), 0o644), os.WriteFile(base+".html", explorer.HTML(recorded), 0o644))
		if err != nil {
			return nil, err
		}
	}
	if class := classWithout(p, small); class != "" {
		return nil, fmt.Errorf("the shrunk plan also fails without the plant: %s", class)
	}
	return small, nil
}

// percentile returns a percentile by the nearest-rank method.
func percentile(values []int, percent int) int {
	return slices.Sorted(slices.Values(values))[(len(values)*percent-1)/100]
}

// conclude prints the last line, which scripts read, and returns the exit code.
func conclude(passed, failed int, stdout io.Writer) int {
	fmt.Fprintf(stdout, "%d passed, %d failed\n", passed, failed)
	return min(failed, 1)
}
