package stuck_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSeeds(t *testing.T) { scenariotest.Run(t, "stuck", 0, 1, 2, 3) }
