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
	"weir/sim/schema"
	"weir/sim/trace"
	"weir/sim/world"
)

// progressEvery is the number of events between two reports of progress.
const progressEvery = 2000

// answer runs a plan in JSON and returns its recording in JSON. Meanwhile it tells progress how many events there have been.
func answer(data []byte, progress func(events uint64)) (recorded []byte, err error) {
	// A plan may come from an address that anybody has written, and the page needs the simulator afterwards.
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("the simulator cannot run it: %v", v)
		}
	}()

	p, err := schema.Decode(data)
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
	r, _ := recording.Run(p, sim.Options{Watch: func(_ *world.World, tr *trace.Trace) {
		tr.Observe = func(trace.Code, uint64, uint64) {
			if tr.Events%progressEvery == 0 {
				progress(tr.Events)
			}
		}
	}})
	return r.Encode(), nil
}

// planOfSeed returns the plan that `weir sim --nodes servers --seed seed` runs.
func planOfSeed(seed, servers string) ([]byte, error) {
	number, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("a seed is a whole number from 0 to %d", uint64(math.MaxUint64))
	}
	nodes, err := strconv.Atoi(servers)
	if err != nil || nodes < 1 || nodes > schema.NodesMax {
		return nil, fmt.Errorf("a run has from 1 to %d servers", schema.NodesMax)
	}
	return plan.Generate(number, plan.Options{Nodes: nodes, Swarm: true}).Encode(), nil
}
