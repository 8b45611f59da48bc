package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// shrinkPerMille is the share of cluster plans, per mille, in which streams are scaled below three replicas while a server is permanently
// lost.
const shrinkPerMille = 40

// drawShrink applies this scenario to a share of the plans.
func (g *generator) drawShrink() {
	if g.rand("gone for good").Chance(shrinkPerMille) && !g.Porcupine && g.Cluster.Bare == 0 {
		g.makeShrink()
	}
}

// makeShrink turns the plan into one in which streams are scaled below three replicas while a server is permanently lost. It has
// no other faults.
func (g *generator) makeShrink() {
	r := g.rand("how small")
	g.makeFaultFree()
	unit := g.ElectionMillis()
	at := max(g.HealMillis/3, formedMillis+2*unit)
	g.Gone = 1 << r.Below(g.Nodes)
	g.Faults = []Fault{{AtMillis: at, Kind: FaultLeave, Nodes: g.Gone}}
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool { return o.Kind == OpScale || o.Kind == OpPeerRemove })
	for i := range g.Streams {
		g.Streams[i].Replicas = 3
		for n := range r.Between(1, 3) {
			when := at + int64(r.Below(int(8*unit))) + int64(n)*unit
			g.Ops = append(g.Ops, Op{AtMillis: when, Client: r.Below(g.Clients), Kind: OpScale, Stream: i, N: keyed.Pick(r, 1, 1, 2)})
		}
	}
	g.HealMillis = max(g.HealMillis, at+12*unit)
	SortByTime(g.Plan)
}
