package aimed_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestClocksBehind(t *testing.T) { scenariotest.Run(t, "clocks-behind", 0, 1) }

func TestSuspendedLeaders(t *testing.T) { scenariotest.Run(t, "suspended-leaders", 0, 1) }
