package plan

import (
	"slices"

	"weir/sim/keyed"
)

// growns is how many of 1000 plans of clusters begin with one server that has streams before the others join it.
const growns = 40

// grown makes some plans such ones. It comes last, as it changes everything that is created. The draws are their own, so that other plans
// stay as they are.
func (p *Plan) grown() {
	if keyed.Key(p.Seed).Rand("grown").Chance(growns) && !p.Porcupine && p.Cluster.Bare == 0 {
		p.Grown()
	}
}

// Grown makes the plan one in which nothing else goes wrong. A server alone has streams of one replica: they get others later.
func (p *Plan) Grown() {
	r := keyed.Key(p.Seed).Rand("how grown")
	p.Still()
	unit := p.ElectionMillis()
	alone := formedMillis + int64(r.Below(int(max(p.HealMillis/2, 1))))
	p.Cluster.AloneMillis = alone
	p.Faults = []Fault{{AtMillis: alone, DurMillis: 1, Kind: FaultCrash, Disk: "keep-all", Nodes: 1}}
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool { return o.Kind == OpScale || o.Kind == OpPeerRemove })
	for i := range p.Streams {
		p.Streams[i].Replicas = 1
		p.Ops = append(p.Ops, Op{AtMillis: alone + 4*unit + int64(r.Below(int(4*unit))), Client: r.Below(p.Clients), Kind: OpScale, Stream: i, N: 3})
	}
	p.Mirrors, p.Rebirths, p.Queues, p.Solos, p.Medley, p.Batches, p.Lives, p.Schedules, p.Move = nil, nil, nil, nil, nil, nil, nil, nil, nil
	p.Counters, p.Pipeline, p.Bounds = nil, nil, nil
	if r.Chance(600) {
		p.Cluster.EndsAlone = r.Between(1, p.Nodes)
	}
	p.HealMillis = max(p.HealMillis, alone+12*unit)
	p.inOrder()
}
