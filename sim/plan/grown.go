package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// growns is the share of cluster plans, per mille, that start with a single server that has streams before the others join.
const growns = 40

// grown applies this scenario to a share of the plans. It comes last, as it changes everything that is created. It has its own random key, so that other plans
// are unaffected.
func (p *Plan) grown() {
	if keyed.Key(p.Seed).Rand("grown").Chance(growns) && !p.Porcupine && p.Cluster.Bare == 0 {
		p.Grown()
	}
}

// Grown turns the plan into one in which a single server with streams becomes a cluster, and possibly a single server again.
// It has no other faults.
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
	removeApps(p)
	if r.Chance(600) {
		p.Cluster.EndsAlone = r.Between(1, p.Nodes)
	}
	p.HealMillis = max(p.HealMillis, alone+12*unit)
	p.inOrder()
}
