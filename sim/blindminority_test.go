package sim

import (
	"testing"

	"weir/sim/internal/plan"
)

func TestACatalogThatIsDamagedOnAMinorityMayBeRepaired(t *testing.T) {
	p := &plan.Plan{
		V: plan.Version, Seed: 12, Tie: "random", Nodes: 3, Clients: 1, HealMillis: 6000,
		Streams: []plan.Stream{{Name: "ORDERS", Prefix: "orders", Keys: 4, Replicas: 3}},
		Faults:  []plan.Fault{{AtMillis: 3400, DurMillis: 2000, Kind: plan.FaultBlind, Nodes: 0b001}},
	}
	calm := calmPlan(1)
	p.Cluster, p.Node, p.Net, p.Disk = calm.Cluster, calm.Node, calm.Net, calm.Disk
	p.Node.CheckpointBytes = 1024 // In the shared log, few bytes belong to the catalog alone.
	for at := int64(3000); at < p.HealMillis; at += 50 {
		p.Ops = append(p.Ops, plan.Op{AtMillis: at, Kind: plan.OpPub})
	}

	r := Run(p, Options{Keep: true})
	if class := r.Class(); class != "" {
		t.Fatalf("%s: %s", class, r.Findings[0].Detail)
	}
	if damaged, _ := reports(r.Trace); damaged == 0 {
		t.Fatal("no catalog was damaged")
	}
}
