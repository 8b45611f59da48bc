// Package plan turns a seed into a plan, which sim.Run executes.
//
// Other programs may rely on the names in this package, but not on the fields and methods of its types.
package plan

import (
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
)

// Plan describes a run as data: the configuration of the servers, the operations of the clients, and the faults. It runs independently
// of the generator, so a failing run can be saved, shrunk, and replayed after the generator has changed.
type Plan = plan.Plan

// Options say which plans Generate draws. The zero value draws plans for one server.
type Options = plan.Options

// Generate makes the plan of a seed. Equal seeds and options give equal plans.
func Generate(seed uint64, options Options) *Plan { return table.Generate(seed, options) }
