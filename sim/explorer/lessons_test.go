package explorer

import (
	"os"
	"strings"
	"testing"

	"weir/sim"
	"weir/sim/plan"
	"weir/sim/plants"
)

// eventsMax bounds the run of a lesson, which has to finish in a browser while the reader waits.
const eventsMax = 20_000

// planOf returns the plan of a lesson.
func planOf(t *testing.T, l *Lesson) *plan.Plan {
	t.Helper()
	p, err := plan.Decode(l.Plan)
	if err != nil {
		t.Fatalf("%s: %v", l.Name, err)
	}
	return p
}

func TestLessonsPassWithTheirRuleAndNameTheCodeThatKeepsIt(t *testing.T) {
	for _, l := range Lessons() {
		if r := sim.Run(planOf(t, &l), sim.Options{}); r.Class() != "" || r.Events > eventsMax {
			t.Errorf("%s: %d events, %v", l.Name, r.Events, r.Findings)
		}
		if _, found := plants.Find(l.Plant); !found || l.Title == "" || l.Part == "" || l.Shows == "" || len(l.Text) < 2 {
			t.Errorf("%s is not complete", l.Name)
		}
		file, word, _ := strings.Cut(l.Code, " ")
		text, err := os.ReadFile("../../" + file)
		if err != nil || !strings.Contains(string(text), word) {
			t.Errorf("%s: %q does not stand in %s (%v)", l.Name, word, file, err)
		}
	}
}

func TestPlantsOfLessonsShowWhatTheySay(t *testing.T) {
	for _, l := range Lessons() {
		t.Run(l.Name, func(t *testing.T) {
			plants.Put(t, l.Plant)
			p := planOf(t, &l)
			p.Plant = l.Plant
			if r := sim.Run(p, sim.Options{}); r.Class() != l.Shows {
				t.Errorf("the run shows %q, want %q", r.Class(), l.Shows)
			}
		})
	}
}
