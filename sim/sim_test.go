package sim

import (
	"os"
	"path/filepath"
	"testing"

	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/spec/gate"
	"weir/spec/soak"
)

func TestDifferentSeedsAreDifferentRuns(t *testing.T) {
	gate.Only(t, "simulates many runs")

	hashes := map[uint64]uint64{}
	for seed := range soak.Cases(4, 10) {
		hash := Run(table.Generate(seed, plan.Options{}), Options{}).Hash
		if other, twice := hashes[hash]; twice {
			t.Fatalf("seeds %d and %d have one hash", other, seed)
		}
		hashes[hash] = seed
	}
}

// TestPlansThatFailedOnceStayFixed replays the corpus: plans that a defect once failed, made small.
func TestPlansThatFailedOnceStayFixed(t *testing.T) {
	gate.Only(t, "simulates many runs")
	replayPlans(t, "testdata/seeds")
}

// TestSlowPlansThatFailedOnceStayFixed replays the plans of the corpus that take more than about a second of processor time.
func TestSlowPlansThatFailedOnceStayFixed(t *testing.T) {
	soak.Only(t, soak.Cost)
	replayPlans(t, "testdata/seeds/slow")
}

// replayPlans runs each plan of a directory in a parallel subtest, and expects it to pass.
func replayPlans(t *testing.T, dir string) {
	t.Parallel()

	files, err := filepath.Glob(dir + "/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no plans (error: %v)", dir, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			p, err := table.Decode(data)
			if err != nil {
				t.Fatal(err)
			}
			if r := Run(p, Options{}); r.Class() != "" {
				t.Fatalf("%s: %s", r.Class(), r.Findings[0].Detail)
			}
		})
	}
}
