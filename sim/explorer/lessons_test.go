package explorer

import (
	"os"
	"strings"
	"testing"

	"weir/linearizability/history"
	"weir/sim"
	"weir/sim/explorer/recording"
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
		r := sim.Run(planOf(t, &l), sim.Options{})
		if r.Class() != "" || r.Events > eventsMax {
			t.Errorf("%s: %d events, %v", l.Name, r.Events, r.Findings)
		}
		if l.Shows == recording.Unserved && lastOfThePlan(r).Outcome != history.OK {
			t.Errorf("%s: the client is not served with the rule either", l.Name)
		}
		if _, found := plants.Find(l.Plant); !found || l.Title == "" || l.Part == "" || l.Shows == "" || l.Harm == "" || len(l.Text) < 2 {
			t.Errorf("%s is not complete", l.Name)
		}
		file, word, _ := strings.Cut(l.Code, " ")
		text, err := os.ReadFile("../../" + file)
		if err != nil || !strings.Contains(string(text), word) {
			t.Errorf("%s: %q does not stand in %s (%v)", l.Name, word, file, err)
		}
	}
}

// lastOfThePlan returns the last operation that was begun before the faults ended.
func lastOfThePlan(r *sim.Result) (last history.Record) {
	for _, op := range r.Seen.History.Records {
		if op.Call < r.Plan.HealMillis*1_000_000 {
			last = op
		}
	}
	return last
}

// seedsMax bounds the search for another seed for a lesson whose run has shifted.
const seedsMax = 1000

func TestPlantsOfLessonsHarmAClient(t *testing.T) {
	for _, l := range Lessons() {
		t.Run(l.Name, func(t *testing.T) {
			plants.Put(t, l.Plant)
			p := planOf(t, &l)
			p.Plant = l.Plant
			got := harmOf(p)
			if got == l.Shows {
				return
			}
			for p.Seed = range seedsMax {
				if harmOf(p) == l.Shows {
					t.Fatalf("a client sees %q, want %q; give the lesson the seed %d, which shows that", got, l.Shows, p.Seed)
				}
			}
			t.Errorf("a client sees %q, want %q, which none of %d seeds shows; change the plan", got, l.Shows, seedsMax)
		})
	}
}

// harmOf returns the class of what a client comes to see in a run.
func harmOf(p *plan.Plan) string {
	r, result := recording.Run(p, sim.Options{})
	switch {
	case result.Events > eventsMax:
		return "too long a run"
	case r.Harm == nil:
		return "nothing wrong"
	}
	return r.Harm.Class
}
