package plan

import "weir/sim/internal/keyed"

// fullDiskPerMille is the share of cluster plans, per mille, in which disks fill up. A write that does not fit must be kept, refused or
// retried, never treated as done.
const fullDiskPerMille = 120

// drawFullDisks adds such faults to a plan of a cluster.
func (g *generator) drawFullDisks() {
	r := g.rand("full")
	if !g.draws(r, familyFullDisks, fullDiskPerMille) || g.Porcupine {
		return
	}
	for range r.Between(1, 3) {
		f := Fault{
			AtMillis: formedMillis + int64(r.Below(int(max(g.HealMillis, 1)))), Kind: FaultNoSpace, On: keyed.Pick(r, "log", "log", ""),
			DurMillis: int64(r.LogBetween(10, 1_000)), N: int64(r.LogBetween(1, 8<<10)), Nodes: 1 << r.Below(g.Nodes),
		}
		g.Faults = append(g.Faults, f)
		g.HealMillis = max(g.HealMillis, f.AtMillis+f.DurMillis+10)
	}
	SortByTime(g.Plan)
}
