// Package aimed has the scenarios that add a sequence of faults which independent draws rarely produce. They have no clients or judges:
// those of the seed meet the faults. directed.go aims whole plans at single plants.
package aimed

import (
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// excluded are the plans whose judges would be wrong, or would have nothing to judge, with further faults.
var excluded = []scenario.Condition{plan.Staged, func(p *plan.Plan) bool { return len(p.Faults) < 2 || p.Quiet != nil }}

// add adds a fault that is over after so many milliseconds.
func add(p *plan.Plan, f plan.Fault, lasts int64) {
	p.Faults = append(p.Faults, f)
	p.HealMillis = max(p.HealMillis, f.AtMillis+lasts+10)
}

// publish adds a publish of any client to a stream.
func publish(d *scenario.Draw, stream int, at int64) {
	p := d.Plan
	p.Ops = append(p.Ops, plan.Op{
		AtMillis: at, Client: d.Rand.Below(p.Clients), Kind: plan.OpPub, Stream: stream, Key: d.Rand.Below(p.Streams[stream].Keys), N: 10,
	})
}
