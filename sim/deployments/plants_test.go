package deployments

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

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

var measuredPlants = flag.String("plants", "", "let TestDrawnStoriesCatchPlants measure the planted bugs whose names match this `regexp`")

// hunt is what drawn stories have done about one planted bug.
type hunt struct {
	// reached counts the stories that have come to its place in the code, up to the one that has caught it.
	reached int
	// caught names that story and the rule that it has broken.
	caught string
}

// This measures how many planted bugs new stories catch, and needs a build with planted bugs. Each story is played without a bug first. It is
// played again for each bug that is still uncaught and whose place it has reached, unless it has failed by itself. With -save, the stories
// that catch a bug are kept.
func TestDrawnStoriesCatchPlants(t *testing.T) {
	if *measuredPlants == "" {
		t.Skip("the flag -plants selects no planted bugs")
	}
	if !plants.Built {
		t.Fatal("this needs a build with planted bugs: go test -overlay bin/_planted/overlay.json")
	}
	selected, err := regexp.Compile(*measuredPlants)
	if err != nil {
		t.Fatal(err)
	}
	setDefaultChecks(t, 400)
	bugs, hunts, number := openBugs(t), map[string]*hunt{}, 0
	measured := slices.DeleteFunc(plants.All(), func(p plants.Plant) bool { return !p.Patched() || !selected.MatchString(p.Name) })
	for _, p := range measured {
		hunts[p.Name] = &hunt{}
	}

	rapid.Check(t, func(rt *rapid.T) {
		s := stories.Draw(rt, "story")
		number++
		if countCaught(hunts) == len(hunts) {
			return
		}
		reached := placesReached(t, s)
		for _, p := range measured {
			h := hunts[p.Name]
			if h.caught != "" || !slices.ContainsFunc(append(p.With, p.Name), func(name string) bool { return reached[name] }) {
				continue
			}
			h.reached++
			if f, caught := catches(t, s, p, bugs); caught {
				h.caught = fmt.Sprintf("story %d breaks %s", number, f.rule)
				if *saveDir != "" {
					save(t, number, []failure{{f, s}})
				}
			}
		}
	})

	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(hunts)) {
		fmt.Fprintf(&text, "%-32s reached by %3d  %s\n", name, hunts[name].reached, hunts[name].caught)
	}
	t.Logf("%d stories have caught %d of %d planted bugs:\n%s", number, countCaught(hunts), len(hunts), &text)
}

func countCaught(hunts map[string]*hunt) (n int) {
	for _, h := range hunts {
		if h.caught != "" {
			n++
		}
	}
	return n
}

// placesReached plays a story without a planted bug, and returns the bugs whose places it has reached. That is nil unless the story passes.
func placesReached(t *testing.T, s story) map[string]bool {
	var mu sync.Mutex
	reached := map[string]bool{}
	plants.Watch(func(name string) {
		mu.Lock()
		defer mu.Unlock()
		reached[name] = true
	})
	defer plants.Watch(nil)
	if v := play(t, s, patiently); v == nil || len(v.findings) > 0 {
		return nil
	}
	return reached
}

// catches returns a finding of a story with a planted bug, unless an open bug may explain it.
func catches(t *testing.T, s story, p plants.Plant, bugs []openBug) (finding, bool) {
	plants.Activate(&p)
	defer plants.Activate(nil)
	if v := play(t, s, patiently); v != nil {
		for _, f := range v.findings {
			if !slices.ContainsFunc(bugs, func(b openBug) bool { return b.mayExplain(f, s) }) {
				return f, true
			}
		}
	}
	return finding{}, false
}
