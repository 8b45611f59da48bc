package plan

import (
	"slices"

	"weir/disk/memfs"
	"weir/sim/internal/keyed"
)

// lazies is the share of cluster plans, per mille, in which servers run in lazy mode and lose power one at a time.
const lazies = 50

// lazy applies this scenario to a share of the plans. It has its own random key, so that other plans are unaffected.
func (p *Plan) lazy() {
	if keyed.Key(p.Seed).Rand("sync interval").Chance(lazies) && !p.Porcupine {
		p.Lazy()
	}
}

// Lazy turns the plan into one in which servers sync at an interval and lose power one at a time. Each stays down long
// enough for the others to elect a leader. It has no other faults.
func (p *Plan) Lazy() {
	r := keyed.Key(p.Seed).Rand("how lazy")
	p.Still()
	p.Cluster.LazyMillis = int64(r.LogBetween(50, 2_000))
	p.replicate()
	p.Ops = slices.DeleteFunc(p.Ops, func(o Op) bool { return o.Kind == OpScale || o.Kind == OpPeerRemove })
	unit := p.ElectionMillis()
	at := formedMillis + 4*unit
	for range r.Between(2, 5) {
		f := Fault{AtMillis: at, DurMillis: int64(r.Between(int(2*unit), int(4*unit))), Kind: FaultCrash, Disk: memfs.LoseAll.String()}
		if f.Nodes = 1 << r.Below(p.Nodes); r.Chance(500) {
			f.Nodes, f.Leads = 0, firstGroup
		}
		p.Faults = append(p.Faults, f)
		at += f.DurMillis + int64(r.Between(int(unit), int(8*unit)))
	}
	p.HealMillis = max(p.HealMillis, at)
}

// replicate gives every stream three replicas, since data held by a single server would be lost with it.
func (p *Plan) replicate() {
	p.Async = nil // it can have only one
	for i := range p.Streams {
		p.Streams[i].Replicas = 3
	}
	for i := range p.Mirrors {
		p.Mirrors[i].Replicas = 3
	}
	for i := range p.Rebirths {
		p.Rebirths[i].Replicas = 3
	}
	for i := range p.Queues {
		p.Queues[i].Replicas = 3
	}
	for i := range p.Solos {
		s := &p.Solos[i]
		s.AccountBytes, s.Replicas = s.AccountBytes/max(s.Replicas, 1)*3, 3 // an account is charged for each replica
	}
}
