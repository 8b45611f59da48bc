package sim

import (
	"testing"

	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

// TestRequestsAreAnsweredWhileLeadersStepDown has leaders of streams and of the catalog asked to step down all the time, without
// any fault.
func TestRequestsAreAnsweredWhileLeadersStepDown(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	requests := 0
	for seed := range soak.Cases(4, 10) {
		for _, r := range handOver(t, seed, nil) {
			requests++
			if r.Outcome == history.Unknown || r.Code == refusedByNobody {
				t.Errorf("seed %d: %v %d at %d is %v with code %d", seed, r.Kind, r.ID, r.Call, r.Outcome, r.Code)
			}
		}
	}
	if requests < 200 {
		t.Fatalf("%d requests", requests)
	}
}

// TestNoPublishIsRefusedWhileServersEnd shuts servers down cleanly, one after the other, while leaders step down. Their clients may lose a
// response with the connection, but none is told that there is no stream.
func TestNoPublishIsRefusedWhileServersEnd(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	for seed := range uint64(4) {
		var faults []plan.Fault
		for i := range 6 {
			faults = append(faults, plan.Fault{AtMillis: int64(3000 + 4000*i), Kind: plan.FaultStop, Nodes: 1 << (i % 3), DurMillis: 300})
		}
		for _, r := range handOver(t, seed, faults) {
			if r.Code == refusedByNobody {
				t.Errorf("seed %d: %v %d at %d is refused", seed, r.Kind, r.ID, r.Call)
			}
		}
	}
}

// refusedByNobody is the code of a publish that found no stream.
const refusedByNobody = 503

// handOver runs a plan whose leaders step down all the time, and returns the publishes and reads.
func handOver(t *testing.T, seed uint64, faults []plan.Fault) []history.Record {
	t.Helper()
	p := calmPlan(seed)
	p.Faults, p.Gone, p.Spares, p.AnswerMillis = faults, 0, 0, 4_000
	p.Cluster.LossPerMille, p.Cluster.LatePerMille, p.Cluster.ResetPerMille = 0, 0, 0
	for p.DisksMayStall() { // which is a fault: a leader whose sync outlasts an election timeout is replaced, and not in order
		p.Disk.SyncMinMicros /= 2
		p.Disk.SyncMeanMicros /= 2
	}
	for i := range p.Streams {
		p.Streams[i].Replicas = 3
	}
	for i := range p.Ops {
		if op := &p.Ops[i]; i%9 == 0 {
			op.Kind, op.N = plan.OpStepDown, p.Nodes
		} else if i%2 == 0 {
			op.Kind, op.Key, op.N, op.Expect = plan.OpPub, 0, 10, ""
		}
	}
	r := Run(p, Options{})
	if class := r.Class(); class != "" {
		t.Fatalf("seed %d: %s: %s", seed, class, r.Findings[0].Detail)
	}
	var requests []history.Record
	for _, record := range r.Seen.History.Records {
		if record.Kind == history.Publish || record.Reads() {
			requests = append(requests, record)
		}
	}
	return requests
}
