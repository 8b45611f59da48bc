package aimed

import (
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// CallsRow fails single disk calls of all kinds, such as the opening, renaming or removal of a file. It hits the calls that a server makes
// rarely about as often as those that it makes all the time.
var CallsRow = scenario.Row{
	Name: "failing-calls", PerMille: 500, Excludes: append([]scenario.Condition{manyStreams}, excluded...), Draw: drawCalls,
}

func drawCalls(d *scenario.Draw) {
	p, r := d.Plan, d.Rand

	// Each fault excuses the requests that it touches. A single server makes nearly all the calls of a cluster, so it gets most of these faults.
	count := r.Between(2, 5)
	if p.Nodes > 1 {
		count = 1
	}
	for range count {
		p.Faults = append(p.Faults, plan.Fault{
			AtMillis: int64(20 + r.Below(int(p.HealMillis/2)+1)), DurMillis: int64(r.LogBetween(10, 300)),
			Kind: plan.FaultError, Disk: plan.AnyCall, N: int64(r.Uint64() >> 32), Nodes: uint64(1)<<p.Machines() - 1,
		})
	}
}
