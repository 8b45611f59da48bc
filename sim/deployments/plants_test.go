package deployments

import (
	"os"
	"slices"
	"strconv"
	"testing"

	"weir/sim/plants"
	"weir/spec/gate"
)

// Each file in testdata/planted has a drawn story that has caught the planted bug of its name, shrunk. Without the bug, the story must pass.
// In a build with planted bugs, the bug must break the story's rule.
func TestPlantedBugsAreCaught(t *testing.T) {
	gate.Only(t, "plays a story for each planted bug")
	bugs, err := readOpenBugs(os.DirFS("testdata/planted"))
	if err != nil {
		t.Fatal(err)
	}
	test := t.Name() + "/"
	for _, p := range plants.All() {
		hasStory := slices.ContainsFunc(bugs, func(b openBug) bool { return b.name == p.Name })
		if namesTest := p.TestPackage == "sim/deployments" && p.Test == test+p.Name; hasStory != namesTest {
			t.Errorf("%s needs both a story and the line \"test: sim/deployments %s\", or neither", p.Name, test+p.Name)
		}
	}

	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			if _, exists := plants.Find(bug.name); !exists {
				t.Fatal("there is no such planted bug")
			}
			// Some bugs need a race, which a single seed could lose after any change of timing.
			var variants []story
			for seed := range 4 {
				hub := bug.story.find("site", "hub").with(map[string]string{"seed": strconv.Itoa(seed)})
				variants = append(variants, append(story{hub}, bug.story...))
			}
			for _, s := range variants {
				mustPass(t, s)
			}
			if !plants.Built {
				return
			}
			plants.Put(t, bug.name)
			if !slices.ContainsFunc(variants, func(s story) bool { return play(t, s, patiently).breaks(bug.rules[0]) }) {
				t.Errorf("the planted bug does not break the rule %s", bug.rules[0])
			}
		})
	}
}
