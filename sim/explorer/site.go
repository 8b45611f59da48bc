package explorer

import (
	"encoding/json"

	"weir/sim/explorer/recording"
	"weir/sim/internal/plan"
	"weir/spec/assert"
)

// Names of the files that a site needs besides those of Site: the simulator (cmd/internal/simulate/worker for js/wasm, compressed by gzip), and the
// script of Go's distribution that starts it.
const (
	SimulatorFile = "simulator.bin"
	StarterFile   = "wasm_exec.js"
)

// site is the additional data of a page that is part of a static site.
type site struct {
	Lessons    []Lesson `json:"lessons"`
	ServersMax int      `json:"serversMax"`
}

// Site returns the files of a folder that any web server can publish, by name: a page in which the simulator runs, so that readers change a
// plan and see what would have been. It begins with the recording, or with the list of lessons when that is nil.
func Site(r *recording.Recording) map[string][]byte {
	data, err := json.Marshal(site{Lessons(), plan.NodesMax})
	assert.True(err == nil, "lessons can be encoded")
	return map[string][]byte{"index.html": page(r, string(data)), "worker.js": []byte(asset("worker.js"))}
}
