package mutant_test

import (
	"slices"
	"testing"

	"weir/spec/mutant"
)

func TestAComparisonChangesOnlyAtItsBoundary(t *testing.T) {
	for name, c := range map[string]struct {
		compare func(id, a, b int) bool
		off, on []bool // for a below, at and above b
	}{
		"<":  {mutant.Less[int], []bool{true, false, false}, []bool{true, true, false}},
		"<=": {mutant.AtMost[int], []bool{true, true, false}, []bool{true, false, false}},
		">":  {mutant.Greater[int], []bool{false, false, true}, []bool{false, true, true}},
		">=": {mutant.AtLeast[int], []bool{false, true, true}, []bool{false, false, true}},
	} {
		mutant.Begin(2, []int{1})
		for id, want := range [][]bool{c.off, c.on} {
			if got := []bool{c.compare(id, 4, 5), c.compare(id, 5, 5), c.compare(id, 6, 5)}; !slices.Equal(got, want) {
				t.Errorf("%s as mutant %d gives %v, want %v", name, id, got, want)
			}
			if got := mutant.Counts()[id]; got != (mutant.Count{Reached: 3, Differed: 1}) {
				t.Errorf("%s as mutant %d has counted %+v", name, id, got)
			}
		}
	}
}

func TestOnlyAMutantThatIsOnNegates(t *testing.T) {
	mutant.Begin(2, []int{1})
	if !mutant.Negate(0, true) || mutant.Negate(1, true) || !mutant.Negate(1, false) {
		t.Error("mutant 1 is on, and should be the only one to negate")
	}
}

func TestOnlyAnotherValueCountsAsADifference(t *testing.T) {
	mutant.Begin(2, nil)
	list := []int{1, 2}
	mutant.Assigned(0, list, list)
	mutant.Assigned(0, list, list[:1])
	mutant.Evaluated(1, true, true)
	mutant.Evaluated(1, true, false)
	if got, want := mutant.Counts(), []mutant.Count{{Differed: 1}, {Differed: 1}}; !slices.Equal(got, want) {
		t.Errorf("counted %+v, want %+v", got, want)
	}
}
