package testseed

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestTwoRunsOfAPropertyDrawTheSameCases(t *testing.T) {
	var runs [2][]uint64
	for i := range runs {
		rapid.Check(t, func(t *rapid.T) { runs[i] = append(runs[i], rapid.Uint64().Draw(t, "case")) })
	}
	if len(runs[0]) == 0 || !slices.Equal(runs[0], runs[1]) {
		t.Errorf("the runs drew %v and %v", runs[0], runs[1])
	}
}
