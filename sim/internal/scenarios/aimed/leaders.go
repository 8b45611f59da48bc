package aimed

import (
	"weir/model/meta"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// LeadersRow suspends leaders that have work in flight: too briefly for an election, for about the time of one, or for much longer.
var LeadersRow = scenario.Row{
	Name: "suspended-leaders", PerMille: 300, Excludes: append([]scenario.Condition{scenario.SingleServer}, excluded...), Draw: drawLeaders,
}

func drawLeaders(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	timeout, end := int(p.Cluster.TickMillis)*p.Cluster.ElectionTicks, int(p.HealMillis)

	for range r.Between(1, 4) {
		lasts := keyed.Pick(r, r.Between(timeout/10, timeout*3/4), r.Between(timeout, 2*timeout), r.Between(3*timeout, 5*timeout))
		f := plan.Fault{AtMillis: int64(r.Between(end/5, end*3/4)), DurMillis: int64(lasts), Kind: plan.FaultSuspend}

		// The other half goes to whichever group is busy, which reaches the streams of other scenarios.
		switch r.Below(4) {
		case 0:
			f.Leads = uint64(meta.Group)
			p.Ops = append(p.Ops, plan.Op{AtMillis: f.AtMillis, Client: r.Below(p.Clients), Kind: plan.OpUpdate})
		case 1:
			stream := r.Below(len(p.Streams))
			f.Leads = uint64(meta.FirstGroup) + uint64(stream)
			for i := range int64(6) {
				publish(d, stream, f.AtMillis+i)
			}
		}
		add(p, f, plan.SuspendWaitMillis+f.DurMillis)
	}
}
