package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// blindOf is the share of cluster plans, per mille, in which the catalog is temporarily damaged on a majority of the servers or on all.
const blindOf = 80

// Bounds of the duration of the damage, in milliseconds.
const (
	blindMillisMin = 200
	blindMillisMax = 4_000
)

// blind adds catalog damage, and crashes during it, to a cluster plan. Plans with permanent damage are skipped: the combination may be
// unrecoverable. It has its own random key, so that other plans are unaffected.
func (p *Plan) blind() {
	r := keyed.Key(p.Seed).Rand("blind")
	damages := slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Damages() || f.Kind == FaultMemory })
	if !r.Chance(blindOf) || p.Porcupine || damages || p.Gone != 0 || p.Spares > 0 || p.Cluster.Bare > 0 {
		return
	}
	p.addBlind(r, int64(formedMillis+r.Below(int(max(p.HealMillis, 1)))))
}

// addBlind adds such a fault at a time.
func (p *Plan) addBlind(r *keyed.Rand, at int64) {
	count := p.Nodes
	if r.Chance(600) {
		count = p.Nodes/2 + 1
	}
	nodes, first := uint64(0), r.Below(p.Nodes)
	for i := range count {
		nodes |= 1 << ((first + i) % p.Nodes)
	}
	f := Fault{AtMillis: at, DurMillis: int64(r.LogBetween(blindMillisMin, blindMillisMax)), Kind: FaultBlind, Nodes: nodes}
	p.Faults = append(p.Faults, f)
	for range r.Below(4) {
		end := Fault{AtMillis: at + int64(r.Below(int(f.DurMillis))), Kind: FaultCrash, Disk: "keep-all", Nodes: 1 << r.Below(p.Nodes)}
		end.DurMillis = int64(r.LogBetween(1, 300))
		p.Faults = append(p.Faults, end)
	}
	p.HealMillis = max(p.HealMillis, at+f.DurMillis+500)
	p.inOrder()
}
