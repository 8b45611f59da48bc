package queuegroups_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSeeds(t *testing.T) { scenariotest.Run(t, "queuegroups", 0, 1, 2) }
