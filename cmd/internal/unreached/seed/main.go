// Command seed runs one seed as `weir sim` does, and prints a census.Outcome as JSON. The command in the parent directory builds it with
// a counter around each condition of the server.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"weir/sim"
	"weir/sim/plan"
	"weir/spec/census"
)

const ballastBytes = 8 << 20

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	o := plan.Options{Swarm: true}
	seed := flag.Uint64("replay", 0, "the seed to run")
	flag.IntVar(&o.Nodes, "nodes", 1, "the number of servers")
	flag.StringVar(&o.Scenario, "scenario", "", "as for weir sim")
	flag.StringVar(&o.Profile, "profile", "", "as for weir sim")
	flag.StringVar(&o.Buggify, "buggify", "", "as for weir sim")
	flag.Parse()
	p, err := generate(*seed, o)
	if err != nil {
		return err
	}

	// A run produces much garbage. The ballast is never touched, and spares the many collections of a small heap.
	defer runtime.KeepAlive(make([]byte, ballastBytes))
	debug.SetGCPercent(400)
	runtime.MemProfileRate = 0

	var outcome census.Outcome
	census.Observe = func(c *census.Condition) {
		c.Muted = true
		outcome.Fired = append(outcome.Fired, c.ID)
	}
	result := sim.Run(p, sim.Options{})
	outcome.Hash = result.Hash
	if result.Class() != "" {
		outcome.Failure = result.Class() + ": " + result.Findings[0].Detail
	}
	return json.NewEncoder(os.Stdout).Encode(outcome)
}

// generate returns the plan of a seed. It refuses names that plan.Generate would ignore.
func generate(seed uint64, o plan.Options) (*plan.Plan, error) {
	if o.Nodes < 1 || o.Nodes > plan.NodesMax {
		return nil, fmt.Errorf("-nodes must be between 1 and %d", plan.NodesMax)
	}
	err := errors.Join(checkName("profile", o.Profile, plan.Profiles(o.Nodes)), checkName("scenario", o.Scenario, plan.Scenarios()))
	if o.Buggify != "all" && o.Buggify != "none" {
		for site := range strings.SplitSeq(o.Buggify, ",") {
			err = errors.Join(err, checkName("buggify site", site, plan.BuggifySites()))
		}
	}
	if err != nil {
		return nil, err
	}

	p := plan.Generate(seed, o)
	if o.Scenario != "" && !slices.Contains(plan.ScenariosOf(p), o.Scenario) {
		return nil, fmt.Errorf("the scenario %q cannot be combined with these flags; try it with -nodes 3 and without -profile", o.Scenario)
	}
	return p, nil
}

func checkName(kind, name string, known []string) error {
	if name == "" || slices.Contains(known, name) {
		return nil
	}
	return fmt.Errorf("there is no %s %q for these flags; choose from %s", kind, name, strings.Join(known, ", "))
}
