package uploads_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestPutsThatSucceedCanBeRead(t *testing.T) { scenariotest.Run(t, "uploads", 0, 1, 2) }
