package scenario_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSparseSeedsPass(t *testing.T) { scenariotest.Run(t, "sparse", 0, 1) }
