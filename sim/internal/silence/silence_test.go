package silence_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestSeeds(t *testing.T) { scenariotest.Run(t, "silence", 0, 1, 2, 3, 4, 5, 6, 7) }
