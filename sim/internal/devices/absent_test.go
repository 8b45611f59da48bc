package devices_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSessionsScenario(t *testing.T) { scenariotest.Run(t, "sessions", 0, 1) }
