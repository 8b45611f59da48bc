package table

import (
	"slices"
	"testing"

	"weir/sim/internal/plan"
)

func TestOrdinarySeedsHaveTheOperationsOfACluster(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		seeds := map[string][]uint64{}
		for seed := range uint64(250) {
			p := Generate(seed, plan.Options{Nodes: nodes, Swarm: true})
			for what, has := range map[string]bool{
				"rollout": slices.ContainsFunc(p.Faults, func(f plan.Fault) bool { return f.Kind == plan.FaultRollout }),
				"routes":  len(p.Cluster.Routes) > 0,
				"drain":   slices.ContainsFunc(p.Ops, func(o plan.Op) bool { return o.Kind == plan.OpDrain || o.Kind == plan.OpRebalance }),
			} {
				if has {
					seeds[what] = append(seeds[what], seed)
				}
			}
		}
		t.Logf("%d servers: %v", nodes, seeds)
		if len(seeds) < 3 {
			t.Errorf("a kind is missing with %d servers", nodes)
		}
	}
}
