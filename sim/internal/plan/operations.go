package plan

import (
	"fmt"
	"reflect"
	"slices"

	"weir/sim/internal/keyed"
)

// What operators do to a cluster over its life: found it from partial route lists, roll it out on empty disks, drain and rebalance it.

// The shares of the cluster plans that suit each, per mille.
const (
	partialRoutesPerMille  = 150
	rolloutPerMille        = 50
	redistributionPerMille = 400
)

// addOperations comes last, since it depends on what else goes wrong, and on the versions of the servers. Plans that were asked to be
// calm stay so.
func (g *generator) addOperations() {
	if g.Nodes < 3 || g.Plant != "" || g.options.Profile == hour || g.options.Profile == "calm" || !ToleratesRestarts(g.Plan) {
		return
	}
	r, current := g.rand("operations"), len(g.Binaries) == 0
	if g.draws(r, familyRollout, rolloutPerMille) && current && g.Cluster.Bare == 0 && !slices.Contains(onTop, g.options.Profile) {
		g.MakeRollout()
	}
	if g.draws(r, familyPartialRoutes, partialRoutesPerMille) && current && g.Cluster.Bare == 0 {
		g.addPartialRoutes()
	}
	// A scenario that cannot bear moving replicas has taken these operations out.
	if r.Chance(redistributionPerMille) && slices.ContainsFunc(g.Ops, func(o Op) bool { return o.Kind == OpPeerRemove }) {
		g.addRedistribution()
	}
	SortByTime(g.Plan)
}

// addPartialRoutes gives each server a single route, in a ring or to one seed, and pauses servers while they find each other.
func (g *generator) addPartialRoutes() {
	r := g.rand("routes")
	seed, ring := r.Below(g.Nodes), r.Chance(500)
	for i := range g.Nodes {
		if ring || i == seed {
			g.Cluster.Routes = append(g.Cluster.Routes, []int{(i + 1) % g.Nodes})
		} else {
			g.Cluster.Routes = append(g.Cluster.Routes, []int{seed})
		}
	}
	for range r.Between(1, 3) {
		g.Faults = append(g.Faults, Fault{
			AtMillis: int64(r.Below(200)), Kind: FaultPause, Nodes: 1 << r.Below(g.Nodes), DurMillis: int64(r.LogBetween(20, 1_000)),
		})
	}
}

func validateRoutes(p *Plan) error {
	for _, routes := range p.Cluster.Routes {
		if slices.ContainsFunc(routes, func(to int) bool { return to < 0 || to >= p.Machines() }) {
			return fmt.Errorf("%w: routes to the servers %v", ErrInvalid, routes)
		}
	}
	return nil
}

// addRedistribution adds drains and rebalances, most of them shortly before a fault, so that it strikes while replicas move.
func (g *generator) addRedistribution() {
	r := g.rand("redistribution")
	for range min(r.Between(2, 6), OpsMax-len(g.Ops)) {
		op := Op{
			AtMillis: int64(r.Below(int(g.HealMillis) + 1)), Client: r.Below(g.Clients), Kind: keyed.Pick(r, OpDrain, OpDrain, OpRebalance),
			N: r.Below(g.Nodes), Delta: r.Below(4),
		}
		if len(g.Faults) > 0 && r.Chance(700) {
			op.AtMillis = max(keyed.Pick(r, g.Faults...).AtMillis-int64(r.LogBetween(1, 500)), 0)
		}
		if op.Kind == OpDrain || r.Chance(500) {
			op.Wait = int64(r.LogBetween(20, 2_000))
		}
		g.Ops = append(g.Ops, op)
	}
}

// rolloutMillis is time for three servers to be wiped and refilled, whatever the load.
const rolloutMillis = 15_000

// MakeRollout turns a plan of three or more servers into one with a FaultRollout. It gives all streams three replicas, and keeps only the
// faults that lose no data.
func (p *Plan) MakeRollout() {
	p.endTakeover()

	harmless := []string{FaultPartition, FaultGray, FaultLoss, FaultSessions, FaultSlow, FaultReset, FaultPause}
	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool { return !slices.Contains(harmless, f.Kind) })
	down := keyed.Key(p.Seed).Rand("rollout").LogBetween(1, 1_000)
	p.Faults = append(p.Faults, Fault{AtMillis: p.HealMillis / 2, Kind: FaultRollout, DurMillis: int64(down)})
	p.HealMillis += rolloutMillis
	p.Gone = 0
	p.Spares = 0
	p.Cluster.Bare = 0
	p.Solos = nil // their accounts have no space for more replicas
	p.Async = nil // it cannot be replicated
	p.Graph = nil // its clients scale streams down
	boundReplicas(reflect.ValueOf(p), 3, 3)
	p.Ops = slices.DeleteFunc(p.Ops, func(op Op) bool { return op.Kind == OpScale || op.Kind == OpPeerRemove || op.Kind == OpScratch })
}

// boundReplicas brings the number of replicas of the streams of every workload in a plan into a range.
func boundReplicas(v reflect.Value, least, most int64) {
	switch v.Kind() {
	case reflect.Pointer:
		boundReplicas(v.Elem(), least, most)
	case reflect.Slice:
		for i := range v.Len() {
			boundReplicas(v.Index(i), least, most)
		}
	case reflect.Struct:
		if replicas := v.FieldByName("Replicas"); replicas.CanInt() {
			replicas.SetInt(min(max(replicas.Int(), least), most))
		}
		for i := range v.NumField() {
			boundReplicas(v.Field(i), least, most)
		}
	default:
	}
}
