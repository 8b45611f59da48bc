package sim

import (
	"slices"
	"testing"

	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// The rules of consumers let a reserved message come early only if its delivery has AfterFailure.
func TestOnlyAFailedLeaderExcusesAnEarlyRedelivery(t *testing.T) {
	t.Parallel()

	const at = 3000
	fault := func(kind string, server int) func(*plan.Plan) {
		return func(p *plan.Plan) {
			p.Faults = []plan.Fault{{AtMillis: at, DurMillis: 300, Kind: kind, Disk: "lose-all", N: 4, Nodes: 1 << server}}
		}
	}
	stepDown := func(p *plan.Plan) { p.Ops = append(p.Ops, plan.Op{AtMillis: at, Kind: plan.OpStepDown}) }

	// The runs are equal until the crash, so exactly one of them hits the leader.
	excused := 0
	for server := range 3 {
		if redeliveryIsExcused(t, 3, fault(plan.FaultCrash, server)) {
			excused++
		}
	}
	if excused != 1 {
		t.Errorf("the crashes of %d of the three servers count as a failure of the leader, want 1", excused)
	}
	if redeliveryIsExcused(t, 3, stepDown) {
		t.Error("a step-down counts as a failure")
	}
	if redeliveryIsExcused(t, 1, fault(plan.FaultSlow, 0)) {
		t.Error("the slow disk of a single server counts as a failure")
	}
	if !redeliveryIsExcused(t, 1, fault(plan.FaultCrash, 0)) {
		t.Error("the crash of a single server does not count as a failure")
	}
}

// redeliveryIsExcused lets a worker drop a message before the change, and returns AfterFailure of the redelivery at the end of the run.
func redeliveryIsExcused(t *testing.T, nodes int, change func(*plan.Plan)) bool {
	t.Helper()
	p := plan.Healthy(1, nodes)
	p.HealMillis = 4000
	p.Consumers = []plan.Consumer{{Name: "c", Key: -1, AckWaitMillis: 500, MaxDeliver: -1, MaxAckPending: 10, VanishPerMille: 1000}}
	p.Ops = []plan.Op{{AtMillis: 2000, Kind: plan.OpPub, N: 10}, {AtMillis: 2500, Kind: plan.OpFetch, N: 1}}
	change(p)

	r := Run(p, Options{})
	if class := r.Class(); class != "" {
		t.Fatalf("%s: %s", class, r.Findings[0].Detail)
	}
	second := slices.IndexFunc(r.Seen.Deliveries, func(d workload.Delivery) bool { return d.Count == 2 })
	if second < 0 {
		t.Fatalf("the deliveries %+v include no second one", r.Seen.Deliveries)
	}
	return r.Seen.Deliveries[second].AfterFailure
}
