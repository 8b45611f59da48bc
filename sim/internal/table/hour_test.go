package table

import (
	"testing"

	"weir/sim/internal/plan"
)

func TestOperationsOfAnHourLieWithinIt(t *testing.T) {
	for seed := range uint64(50) {
		p := Generate(seed, plan.Options{Nodes: 5, Profile: "hour"})
		for _, op := range p.Ops {
			if op.AtMillis > p.HealMillis {
				t.Fatalf("seed %d has an operation at %d ms of %d", seed, op.AtMillis, p.HealMillis)
			}
		}
	}
}
