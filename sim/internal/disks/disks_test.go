package disks_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSlowAndHungDisks(t *testing.T) { scenariotest.Run(t, "disks", 0, 1, 2, 3, 4, 5) }
