package scenario_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestReadersSeedsPass(t *testing.T) { scenariotest.Run(t, "readers", 0, 1) }
