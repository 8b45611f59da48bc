package sim

import (
	"strings"
	"testing"

	"weir/sim/internal/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

// TestWrongStateOfAStreamIsFoundAndReplaced spoils the state of a stream in the memory of one server of three, in a run without any
// other fault, whether that leads or follows.
func TestWrongStateOfAStreamIsFoundAndReplaced(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	runs := soak.Cases(6, 10)
	led, replaced := map[bool]int{}, uint64(0)
	for seed := range runs {
		p := calmPlan(seed)
		p.Porcupine, p.Gone, p.Spares, p.Cluster.Bare, p.Faults = false, 0, 0, 0, nil
		for i := range p.Streams {
			p.Streams[i].Replicas = 3
		}
		for i := range p.Ops {
			if op := &p.Ops[i]; op.Kind == plan.OpScale || op.Kind == plan.OpPeerRemove {
				op.Kind = plan.OpInfo
			}
		}
		p.SpoilStream()
		leads := p.Faults[0].Leads != 0
		r := Run(p, Options{Keep: true})
		if class := r.Class(); class != "" {
			t.Fatalf("seed %d: %s: %s", seed, class, r.Findings[0].Detail)
		}
		for i := range r.Trace.Records {
			if strings.Contains(r.Trace.Records[i].Text, "differs from that of the other replicas") {
				led[leads]++
				replaced++
				break
			}
		}
	}
	if led[true] == 0 || led[false] == 0 || replaced < runs/2 {
		t.Fatalf("the test does not reach what it is to test: %d of %d runs replace a replica, %v by whether it led", replaced, runs, led)
	}
}
