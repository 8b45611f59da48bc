package replica

import (
	"testing"

	"weir/sim/plants"
	"weir/spec/gate"
)

// TestPlantsAreFound plays seeds with each fault until a property breaks. Those that
// need a rarer order of events have tests of their own.
func TestPlantsAreFound(t *testing.T) {
	gate.Only(t, "plays many seeds")
	const seedsMax = 1000 // every change of the package moves the seeds that find a fault
	for _, plant := range []string{
		"ack-before-sync", "vote-before-sync", "forgotten-vote", "read-before-term", "skip-catch-up-entry", "removed-counts", "two-changes",
		"accept-gap", "ack-before-commit",
	} {
		t.Run(plant, func(t *testing.T) {
			plants.Put(t, plant)
			for seed := range uint64(seedsMax) {
				o := options{members: []int{3, 5, 1, 2}[seed%4], lossy: seed%5 > 0, resize: seed%3 > 0, planted: true}
				if _, broken := run(t, seed, o, 3000); broken != "" {
					t.Logf("found: %s", broken)
					return
				}
			}
			t.Errorf("%d seeds do not find it", seedsMax)
		})
	}
}
