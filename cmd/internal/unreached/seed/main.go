// Command seed runs one seed as `weir sim` does, and prints its census.Outcome. The command in the parent directory builds it with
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
	"weir/sim/schema"
	"weir/sim/trace"
	"weir/sim/world"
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
	asJSON := flag.Bool("json", false, "print the whole outcome as JSON, and succeed even if the seed fails")
	cuts := flag.Int("cuts", 0, "the number of firings in a run for which a condition is rare, and causes a trial power cut")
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
	var rareFirings uint64
	firings := map[*census.Condition]int{}
	census.Observe = func(c *census.Condition) {
		if firings[c] == 0 {
			outcome.Fired = append(outcome.Fired, c.ID)
		}
		firings[c]++
		rareFirings++
		c.Muted = firings[c] >= *cuts
	}
	var options sim.Options
	if *cuts > 0 {
		options.Watch = func(w *world.World, _ *trace.Trace) { world.CutAfterRareConditions(w, &rareFirings) }
	}

	result := sim.Run(p, options)
	outcome.Hash = result.Hash
	if result.Class() != "" {
		outcome.Failure = result.Class() + ": " + result.Findings[0].Detail
	}
	if *asJSON {
		return json.NewEncoder(os.Stdout).Encode(outcome)
	}
	fmt.Printf("%d conditions fired, %d trial power cuts, hash %016x\n", len(outcome.Fired), result.Trace.Tally.TrialCuts, outcome.Hash)
	if outcome.Failure != "" {
		return errors.New(outcome.Failure)
	}
	return nil
}

// generate returns the plan of a seed. It refuses names that plan.Generate would ignore.
func generate(seed uint64, o plan.Options) (*plan.Plan, error) {
	if o.Nodes < 1 || o.Nodes > schema.NodesMax {
		return nil, fmt.Errorf("-nodes must be between 1 and %d", schema.NodesMax)
	}
	err := errors.Join(checkName("profile", o.Profile, schema.Profiles(o.Nodes)), checkName("scenario", o.Scenario, schema.Scenarios()))
	if o.Buggify != "all" && o.Buggify != "none" {
		for site := range strings.SplitSeq(o.Buggify, ",") {
			err = errors.Join(err, checkName("buggify site", site, schema.BuggifySites()))
		}
	}
	if err != nil {
		return nil, err
	}

	p := plan.Generate(seed, o)
	if o.Scenario != "" && !slices.Contains(schema.ScenariosOf(p), o.Scenario) {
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
