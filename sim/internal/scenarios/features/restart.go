package features

import (
	"slices"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// restartAtTheEnd makes the orderly restart of a server the last fault of most plans, so that it has to load all that a scenario has stored.
func restartAtTheEnd(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	if !plan.ToleratesRestarts(p) || rollsOut(p) || !r.Chance(700) {
		return
	}

	stop := plan.Fault{AtMillis: p.HealMillis, DurMillis: int64(r.LogBetween(1, 300)), Kind: plan.FaultStop}
	if p.Nodes > 1 {
		stop.Nodes = 1 << r.Below(p.Nodes)
	}
	p.Faults = append(p.Faults, stop)
	p.HealMillis += stop.DurMillis + 10
}

// rollsOut holds if one server after another gets an empty disk.
func rollsOut(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Faults, func(f plan.Fault) bool { return f.Kind == plan.FaultRollout })
}
