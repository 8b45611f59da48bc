package reload_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSeedsPass(t *testing.T) { scenariotest.Run(t, "reload", 0, 1) }
