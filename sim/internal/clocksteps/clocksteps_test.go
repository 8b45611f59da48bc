package clocksteps_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestTimersFollowTheTrueTime(t *testing.T) { scenariotest.Run(t, "clock-steps", 0, 1, 2, 3) }
