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

	files, err := filepath.Glob("testdata/seeds/*.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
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
