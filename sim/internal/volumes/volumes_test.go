package volumes_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

// TestEveryStory relies on consecutive seeds taking the stories in turn.
func TestEveryStory(t *testing.T) { scenariotest.Run(t, "volumes", 0, 1, 2, 3, 4, 5, 6, 7) }
