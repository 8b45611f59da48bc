package deployments

import (
	"testing"

	"weir/sim/plants"
)

// plantBudget is how many stories may be drawn for a planted bug. Only those that have what it needs are played.
const plantBudget = 1000

func TestPlantedBugIsCaught(t *testing.T) {
	const name, rule = "source-update-doubles", "stored-once"
	bug := parseOpenBug(name, "breaks "+rule+"\nneeds update from.filter_subject")
	for seed := range plantBudget {
		s := stories.Example(seed)
		if !bug.mayCause(rule, s) {
			continue
		}
		plants.Put(t, name)
		caught := play(t, s, patiently).breaks(rule)
		if plants.Activate(nil); caught && !play(t, s, patiently).breaks(rule) {
			return
		}
	}
	t.Errorf("none of %d stories has caught %s", plantBudget, name)
}
