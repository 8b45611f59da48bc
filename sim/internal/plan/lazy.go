package plan

import (
	"slices"

	"weir/disk/memfs"
)

// makeLazySync turns the plan into one in which servers sync at an interval and lose power one at a time. Each stays down long
// enough for the others to elect a leader. It has no other faults.
func (g *generator) makeLazySync() {
	r := g.rand("how lazy")
	g.makeFaultFree()
	g.Cluster.LazyMillis = int64(r.LogBetween(50, 2_000))
	g.replicateAll()
	g.Ops = slices.DeleteFunc(g.Ops, func(o Op) bool { return o.Kind == OpScale || o.Kind == OpPeerRemove })
	unit := g.ElectionMillis()
	at := formedMillis + 4*unit
	for range r.Between(2, 5) {
		f := Fault{AtMillis: at, DurMillis: int64(r.Between(int(2*unit), int(4*unit))), Kind: FaultCrash, Disk: memfs.LoseAll.String()}
		if f.Nodes = 1 << r.Below(g.Nodes); r.Chance(500) {
			f.Nodes, f.Leads = 0, firstGroup
		}
		g.Faults = append(g.Faults, f)
		at += f.DurMillis + int64(r.Between(int(unit), int(8*unit)))
	}
	g.HealMillis = max(g.HealMillis, at)
}

// replicateAll gives every stream three replicas, since data held by a single server would be lost with it.
func (g *generator) replicateAll() {
	g.Async = nil // it can have only one
	if g.Graph != nil {
		g.Graph.Replicas = 3
	}
	for i := range g.Streams {
		g.Streams[i].Replicas = 3
	}
	for i := range g.Mirrors {
		g.Mirrors[i].Replicas = 3
	}
	for i := range g.Rebirths {
		g.Rebirths[i].Replicas = 3
	}
	for i := range g.Queues {
		g.Queues[i].Replicas = 3
	}
	for i := range g.Solos {
		s := &g.Solos[i]
		s.AccountBytes, s.Replicas = s.AccountBytes/max(s.Replicas, 1)*3, 3 // an account is charged for each replica
	}
}
