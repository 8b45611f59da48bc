package sim

import (
	"reflect"
	"slices"
	"testing"

	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/world"
)

// TestRolloutThatTrustsHealthLosesNothing wipes one server after another under load, each as soon as the one before is healthy.
func TestRolloutThatTrustsHealthLosesNothing(t *testing.T) {
	for _, seed := range []uint64{1, 6} {
		p := plan.Generate(seed, plan.Options{Nodes: 3, Profile: "calm"})
		p.Faults = []plan.Fault{{AtMillis: p.HealMillis / 2, Kind: plan.FaultRollout, DurMillis: int64(1 + 100*seed)}}
		p.HealMillis += 15_000 // time for three servers, whatever the load
		p.Gone = 0
		p.Spares = 0
		p.Cluster.Bare = 0
		p.Solos = nil // their accounts have no space for more replicas
		p.Async = nil // it cannot be replicated
		replicateAll(reflect.ValueOf(p))
		p.Ops = slices.DeleteFunc(p.Ops, func(op plan.Op) bool {
			return op.Kind == plan.OpScale || op.Kind == plan.OpPeerRemove || op.Kind == plan.OpScratch
		})
		var w *world.World
		r := Run(p, Options{Watch: func(started *world.World, _ *trace.Trace) { w = started }})
		if r.Class() != "" {
			t.Fatalf("seed %d: %s: %s", seed, r.Class(), r.Findings[0].Detail)
		}
		if wipes := w.Boots() - p.Nodes; wipes < p.Nodes {
			t.Errorf("seed %d: the rollout is stuck after %d servers", seed, wipes)
		}
	}
}

// replicateAll gives three replicas to the streams of every workload in a plan.
func replicateAll(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		replicateAll(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			replicateAll(v.Index(i))
		}
	case reflect.Struct:
		if replicas := v.FieldByName("Replicas"); replicas.CanInt() {
			replicas.SetInt(3)
		}
		for i := range v.NumField() {
			replicateAll(v.Field(i))
		}
	default:
	}
}
