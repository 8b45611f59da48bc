package explorer

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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

var renew = flag.Bool("renew", false, "write another seed into each lesson whose run has shifted")

func TestPlantsOfLessonsHarmAClient(t *testing.T) {
	for _, l := range Lessons() {
		t.Run(l.Name, func(t *testing.T) {
			plants.Put(t, l.Plant)
			p := planOf(t, &l)
			p.Plant = l.Plant
			got := harmOf(p)
			if got == l.Shows && servedWithTheRule(&l, p) {
				return
			}
			for p.Seed = range seedsMax {
				if harmOf(p) != l.Shows || !servedWithTheRule(&l, p) {
					continue
				}
				if !*renew {
					t.Fatalf("a client sees %q, want %q; `make seeds` gives the lesson the seed %d, which shows that", got, l.Shows, p.Seed)
				}
				writeSeed(t, &l, p.Seed)
				return
			}
			t.Errorf("a client sees %q, want %q, which none of %d seeds shows; change the plan", got, l.Shows, seedsMax)
		})
	}
}

// servedWithTheRule reports whether the client of a lesson about an outage is served once the active plant is taken out.
func servedWithTheRule(l *Lesson, planted *plan.Plan) bool {
	if l.Shows != recording.Unserved {
		return true
	}

	plant, _ := plants.Find(l.Plant)
	plants.Activate(nil)
	defer plants.Activate(&plant)

	p := planted.Clone()
	p.Plant = ""
	return lastOfThePlan(sim.Run(p, sim.Options{})).Outcome == history.OK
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
	t.Logf("the seed is now %d; check that the run still does what the text says", seed)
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
