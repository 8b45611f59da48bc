package causes_test

import (
	"testing"

	"weir/sim"
	"weir/sim/internal/scenario/scenariotest"
	"weir/sim/plan"
)

func TestSeedsPass(t *testing.T) { scenariotest.Run(t, "causes", 0, 1, 2, 3, 4, 5, 6, 7) }

// In this seed a checkpoint fails on a full disk, and its stream then gets a message every five seconds.
func TestAFailedCheckpointIsRepeatedUnderATrickleOfMessages(t *testing.T) {
	p := plan.Generate(26, plan.Options{Nodes: 1, Swarm: true, Scenario: "causes"})
	if r := sim.Run(p, sim.Options{}); r.Class() != "" {
		t.Error(r.Findings[0].Detail)
	}
}
