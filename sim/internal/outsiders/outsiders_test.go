package outsiders_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestForeignSeeds(t *testing.T) { scenariotest.Run(t, "foreign", 0, 1, 2, 3) }

func TestRescueSeeds(t *testing.T) { scenariotest.Run(t, "rescue", 0, 1, 2, 3) }
