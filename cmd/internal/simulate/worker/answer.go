// Command simworker runs one plan and gives back its recording. In a browser, compiled to WebAssembly, it is the simulator behind the
// explorer's page; as a program it reads the plan from its standard input and writes the recording to its standard output. The same plan
// gives the same recording, hash included, in both.
package main

import (
	"fmt"
	"math"
	"strconv"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
	"weir/sim/plants"
)

// answer runs a plan in JSON and returns its recording in JSON.
func answer(data []byte) (recorded []byte, err error) {
	// A plan may come from an address that anybody has written, and the page needs the simulator afterwards.
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("the simulator cannot run it: %v", v)
		}
	}()

	p, err := plan.Decode(data)
	if err != nil {
		return nil, err
	}
	if p.Plant != "" {
		plant, known := plants.Find(p.Plant)
		switch {
		case !known:
			return nil, fmt.Errorf("there is no planted bug %q", p.Plant)
		case plant.Patched() && !plants.Built:
			return nil, fmt.Errorf("this simulator was built without planted bugs, but %q needs one", p.Plant)
		}
		plants.Activate(&plant)
		defer plants.Activate(nil)
	}
	r, _ := recording.Run(p, sim.Options{})
	return r.Encode(), nil
}

// planOfSeed returns the plan that `weir sim --nodes servers --seed seed` runs.
func planOfSeed(seed, servers string) ([]byte, error) {
	number, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("a seed is a whole number from 0 to %d", uint64(math.MaxUint64))
	}
	nodes, err := strconv.Atoi(servers)
	if err != nil || nodes < 1 || nodes > plan.NodesMax {
		return nil, fmt.Errorf("a run has from 1 to %d servers", plan.NodesMax)
	}
	return plan.Generate(number, plan.Options{Nodes: nodes, Swarm: true}).Encode(), nil
}
