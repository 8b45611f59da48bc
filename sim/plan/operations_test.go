package plan

import (
	"slices"
	"testing"
)

func TestOrdinarySeedsHaveTheOperationsOfACluster(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		seeds := map[string][]uint64{}
		for seed := range uint64(250) {
			p := Generate(seed, Options{Nodes: nodes, Swarm: true})
			for what, has := range map[string]bool{
				"rollout": slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind == FaultRollout }),
				"routes":  len(p.Cluster.Routes) > 0,
				"drain":   slices.ContainsFunc(p.Ops, func(o Op) bool { return o.Kind == OpDrain || o.Kind == OpRebalance }),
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
