package sim

import (
	"strings"
	"testing"

	"weir/spec/gate"
	"weir/spec/soak"
)

// TestOneWrongClockExpiresNothing has the clock of one server step by an hour, and that server lead a stream with a max_age: what was
// published a moment ago is found, as the verdict on early expiry says.
func TestOneWrongClockExpiresNothing(t *testing.T) {
	gate.Only(t, "simulates many runs")
	t.Parallel()

	runs, noticed := soak.Cases(4, 10), uint64(0)
	for seed := range runs {
		p := calmPlan(seed)
		p.Porcupine, p.Gone, p.Spares, p.Cluster.Bare = false, 0, 0, 0
		p.FastClock()
		if !p.ClocksAgree() {
			t.Fatalf("seed %d: the verdict does not look at expiry", seed)
		}
		r := Run(p, Options{Keep: true})
		if class := r.Class(); class != "" {
			t.Fatalf("seed %d: %s: %s", seed, class, r.Findings[0].Detail)
		}
		for i := range r.Trace.Records {
			if strings.Contains(r.Trace.Records[i].Text, "Clock differs from the other servers") {
				noticed++
				break
			}
		}
	}
	if noticed != runs {
		t.Errorf("in %d of %d runs the server says that its clock is wrong", noticed, runs)
	}
}
