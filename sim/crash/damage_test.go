package crash

import (
	"testing"

	"weir/spec/gate"
)

// TestDamageAloneBreaksNoPromise tries much more damage on fewer workloads, without crashes.
func TestDamageAloneBreaksNoPromise(t *testing.T) {
	r := Run(Options{Workloads: int(number(t, "DAMAGE_WORKLOADS", gate.Sample(t, 6))), From: 5000, Damages: 400, NoCrashes: true, FailuresMax: 3})
	t.Logf("%d workloads, %d recovered disks", r.Workloads, r.States)
	for _, f := range r.Failures {
		t.Error(f)
	}
}
