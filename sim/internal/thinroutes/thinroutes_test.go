package thinroutes_test

import (
	"testing"

	"weir/sim/internal/scenario/scenariotest"
)

func TestEachLoadCrossesThinRoutes(t *testing.T) {
	scenariotest.Run(t, "thin-routes", 0, 1, 2, 3, 4, 5, 6, 7)
}
