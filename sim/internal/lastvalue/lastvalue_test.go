package lastvalue_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSeeds(t *testing.T) { scenariotest.Run(t, "last-value", 0, 1, 2, 3, 4, 5) }
