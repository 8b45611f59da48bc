package thincopy_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSeeds(t *testing.T) { scenariotest.Run(t, "thin-mirrors", 12, 21, 155) }
