// Command simworker runs one plan and gives back its recording. In a browser, compiled to WebAssembly, it is the simulator behind the
// explorer's page; as a program it reads the plan from its standard input and writes the recording to its standard output. The same plan
// gives the same recording, hash included, in both.
package main

import (
	"fmt"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/plan"
	"weir/sim/plants"
)

// answer runs a plan in JSON and returns its recording in JSON.
func answer(data []byte) ([]byte, error) {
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
