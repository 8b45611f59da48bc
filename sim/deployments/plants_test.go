package deployments

import (
	"slices"
	"testing"

	"weir/sim/plants"
)

// plantBudget is how many stories may be drawn for a planted bug. Only those that have what it needs are played.
const plantBudget = 50000

func TestPlantedBugsAreCaught(t *testing.T) {
	for name, needs := range map[string]string{
		"source-update-doubles": "breaks stored-once\nneeds update from.filter_subject",
		"source-update-skips": "breaks copied\nneeds update from.filter_subject\n" +
			"needs stream retention=workqueue subjects\nneeds stream from.filter_subject\nneeds stream at",
	} {
		bug := parseOpenBug(name, needs)
		t.Run(name, func(t *testing.T) {
			played := 0
			for seed := range plantBudget {
				s := stories.Example(seed)
				if !bug.mayCause(bug.rules[0], s) {
					continue
				}
				played++
				plants.Put(t, name)
				breaks := func(how manner) bool { return slices.ContainsFunc(bug.rules, play(t, s, how).breaks) }
				caught := breaks(hastily) && breaks(patiently)
				if plants.Activate(nil); caught && !breaks(patiently) {
					t.Logf("story %d has caught it, after %d were played", seed, played)
					return
				}
			}
			t.Errorf("none of %d stories has caught it", played)
		})
	}
}
