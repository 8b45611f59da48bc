package explorer

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/sim/plants"
	"weir/spec/gate"
)

// planOf returns the plan of a lesson.
func planOf(t *testing.T, l *Lesson) *plan.Plan {
	t.Helper()
	p, err := table.Decode(l.Plan)
	if err != nil {
		t.Fatalf("%s: %v", l.Name, err)
	}
	return p
}

func TestLessonsPassWithTheirRuleAndNameTheCodeThatKeepsIt(t *testing.T) {
	for _, l := range Lessons() {
		r := sim.Run(planOf(t, &l), sim.Options{})
		if r.Class() != "" || r.Events > lessonEventsMax {
			t.Errorf("%s: %d events, %v", l.Name, r.Events, r.Findings)
		}
		if _, found := plants.Find(l.Plant); !found || l.Title == "" || l.Part == "" || l.Shows == "" || l.Harm == "" || l.Kept == "" || len(l.Text) < 2 {
			t.Errorf("%s is not complete", l.Name)
		}
		file, word, _ := strings.Cut(l.Code, " ")
		text, err := os.ReadFile("../../" + file)
		if err != nil || !strings.Contains(string(text), word) {
			t.Errorf("%s: %q does not stand in %s (%v)", l.Name, word, file, err)
		}
	}
}

var renew = flag.Bool("renew", false, "write the seed that was found into each lesson, so that browsers need not search")

func TestPlantsOfLessonsHarmAClient(t *testing.T) {
	for _, l := range Lessons() {
		t.Run(l.Name, func(t *testing.T) {
			plants.Put(t, l.Plant)
			seed, err := l.FindSeed()
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("seed %d, after %d of at most %d", seed, seed-planOf(t, &l).Seed+1, lessonSeedsMax)
			if *renew {
				writeSeed(t, &l, seed)
			}
		})
	}
}

// The plant of this lesson is a fault of the simulated world, so an ordinary build has it.
func TestLessonFindsASeedThatFitsItsText(t *testing.T) {
	gate.Only(t, "simulates many runs")

	all := Lessons()
	l := all[slices.IndexFunc(all, func(l Lesson) bool { return l.Name == "wiped-keeps-identity" })]
	p := planOf(t, &l)
	p.Seed = 5000
	l.Plan = p.Encode()

	var err error
	if p.Seed, err = l.FindSeed(); err != nil {
		t.Fatal(err)
	}
	p.Plant = l.Plant
	r, _ := recording.Run(p, sim.Options{})
	if leaders := fmt.Sprint(r.Leaders("ORDERS")); r.Harm == nil || r.Harm.Class != l.Shows || !strings.Contains(leaders, "1 2") {
		t.Errorf("seed %d shows %v, under the leaders %s", p.Seed, r.Harm, leaders)
	}
}

// writeSeed replaces the seed in the file of a lesson.
func writeSeed(t *testing.T, l *Lesson, seed uint64) {
	t.Helper()
	names, err := filepath.Glob("lessons/??-" + l.Name + ".lesson")
	if err != nil || len(names) != 1 {
		t.Fatalf("the lesson has the files %q: %v", names, err)
	}
	text, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}

	text = regexp.MustCompile(`"seed": \d+`).ReplaceAllLiteral(text, fmt.Appendf(nil, `"seed": %d`, seed))
	if err := os.WriteFile(names[0], text, 0o644); err != nil {
		t.Fatal(err)
	}
}
