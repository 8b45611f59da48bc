package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// shrunks is the share of cluster plans, per mille, in which streams are scaled below three replicas while a server is permanently lost.
const shrunks = 40

// shrunk applies this scenario to a share of the plans. It has its own random key, so that other plans are unaffected.
func (p *Plan) shrunk() {
	if keyed.Key(p.Seed).Rand("gone for good").Chance(shrunks) && !p.Porcupine && p.Cluster.Bare == 0 {
		p.Shrunk()
	}
}

// Shrunk turns the plan into one in which streams are scaled below three replicas while a server is permanently lost. It has
// no other faults.
func (p *Plan) Shrunk() {
	r := keyed.Key(p.Seed).Rand("how small")
	p.Still()
	unit := p.ElectionMillis()
	at := max(p.HealMillis/3, formedMillis+2*unit)
	p.Gone = 1 << r.Below(p.Nodes)
	p.Faults = []Fault{{AtMillis: at, Kind: FaultLeave, Nodes: p.Gone}}
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool { return o.Kind == OpScale || o.Kind == OpPeerRemove })
	for i := range p.Streams {
		p.Streams[i].Replicas = 3
		for n := range r.Between(1, 3) {
			when := at + int64(r.Below(int(8*unit))) + int64(n)*unit
			p.Ops = append(p.Ops, Op{AtMillis: when, Client: r.Below(p.Clients), Kind: OpScale, Stream: i, N: keyed.Pick(r, 1, 1, 2)})
		}
	}
	p.HealMillis = max(p.HealMillis, at+12*unit)
	p.inOrder()
}
