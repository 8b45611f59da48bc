package plan

import "slices"

// makeGrowth turns the plan into one in which a single server with streams becomes a cluster, and possibly a single server again.
// It has no other faults.
func (g *generator) makeGrowth() {
	r := g.rand("how grown")
	g.makeFaultFree()
	unit := g.ElectionMillis()
	alone := formedMillis + int64(r.Below(int(max(g.HealMillis/2, 1))))
	g.Cluster.AloneMillis = alone
	g.Faults = []Fault{{AtMillis: alone, DurMillis: 1, Kind: FaultCrash, Disk: "keep-all", Nodes: 1}}
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool { return o.Kind == OpScale || o.Kind == OpPeerRemove })
	for i := range g.Streams {
		g.Streams[i].Replicas = 1
		g.Ops = append(g.Ops, Op{AtMillis: alone + 4*unit + int64(r.Below(int(4*unit))), Client: r.Below(g.Clients), Kind: OpScale, Stream: i, N: 3})
	}
	g.removeSideStreams()
	if r.Chance(600) {
		g.Cluster.EndsAlone = r.Between(1, g.Nodes)
	}
	g.HealMillis = max(g.HealMillis, alone+12*unit)
	SortByTime(g.Plan)
}
