package plan

import (
	"slices"

	"weir/sim/internal/keyed"
)

// catalogDamagePerMille is the share of cluster plans, per mille, in which the catalog is temporarily damaged on a majority of the servers
// or on all.
const catalogDamagePerMille = 80

// Bounds of the duration of the damage, in milliseconds.
const (
	blindMillisMin = 200
	blindMillisMax = 4_000
)

// drawCatalogDamage adds catalog damage, and crashes during it, to a cluster plan. Plans with permanent damage are skipped: the
// combination may be unrecoverable.
func (g *generator) drawCatalogDamage() {
	r := g.rand("blind")
	damages := slices.ContainsFunc(g.Faults, func(f Fault) bool { return f.Damages() || f.Kind == FaultMemory })
	if !g.draws(r, familyCatalogDamage, catalogDamagePerMille) || g.Porcupine || damages || g.Gone != 0 || g.Spares > 0 || g.Cluster.Bare > 0 {
		return
	}
	g.Node.CheckpointBytes = min(g.Node.CheckpointBytes, 2<<10) // in the shared log, few bytes belong to the catalog alone
	g.addCatalogDamage(r, int64(formedMillis+r.Below(int(max(g.HealMillis, 1)))))
}

// addCatalogDamage adds such a fault at a time.
func (g *generator) addCatalogDamage(r *keyed.Rand, at int64) {
	count := g.Nodes
	if r.Chance(500) {
		count = g.Nodes/2 + 1
	}
	nodes, first := uint64(0), r.Below(g.Nodes)
	for i := range count {
		nodes |= 1 << ((first + i) % g.Nodes)
	}
	if count < g.Nodes && len(g.Ops) < OpsMax && r.Chance(800) {
		// A leader that is spared believes for a while that it can repair the others.
		at += g.ElectionMillis()
		g.Ops = append(g.Ops, Op{AtMillis: at - g.ElectionMillis(), Kind: OpMetaStepDown, N: (first+count)%g.Nodes + 1})
	}
	f := Fault{AtMillis: at, DurMillis: int64(r.Between(blindMillisMin, blindMillisMax)), Kind: FaultBlind, Nodes: nodes}
	g.Faults = append(g.Faults, f)
	for range r.Below(4) {
		end := Fault{AtMillis: at + int64(r.Below(int(f.DurMillis))), Kind: FaultCrash, Disk: "keep-all", Nodes: 1 << r.Below(g.Nodes)}
		end.DurMillis = int64(r.LogBetween(1, 300))
		g.Faults = append(g.Faults, end)
	}
	g.HealMillis = max(g.HealMillis, at+f.DurMillis+500)
	SortByTime(g.Plan)
}
