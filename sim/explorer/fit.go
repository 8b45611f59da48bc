package explorer

import (
	"fmt"
	"strings"

	"weir/linearizability/history"
	"weir/sim"
	"weir/sim/explorer/recording"
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/sim/plants"
)

const (
	// lessonEventsMax bounds the run of a lesson, which has to finish in a browser while the reader waits.
	lessonEventsMax = 20_000
	// lessonSeedsMax bounds the search for its seed.
	lessonSeedsMax = 1000
)

// FindSeed returns the first seed, from that of its plan on, with which the lesson does what its text says, both with the rule and without
// it. The plan fixes the faults, but any change of the server can change who wins an election.
//
// It needs a build with planted bugs, and switches them, so no other simulation may run meanwhile.
func (l *Lesson) FindSeed() (uint64, error) {
	p, err := table.Decode(l.Plan)
	if err != nil {
		return 0, fmt.Errorf("lesson %s: %w", l.Name, err)
	}
	plant, found := plants.Find(l.Plant)
	if !found || plant.Patched() && !plants.Built {
		return 0, fmt.Errorf("lesson %s needs the planted bug %q, which this simulator was built without", l.Name, l.Plant)
	}

	for range lessonSeedsMax {
		if l.harms(p.Clone(), &plant) && l.passes(p.Clone()) {
			return p.Seed, nil
		}
		p.Seed++
	}
	return 0, fmt.Errorf("lesson %s: none of %d seeds shows %q as the text tells it; change the plan", l.Name, lessonSeedsMax, l.Shows)
}

// harms reports whether a client comes to harm without the rule, in the way that the text tells.
func (l *Lesson) harms(p *plan.Plan, plant *plants.Plant) bool {
	plants.Activate(plant)
	defer plants.Activate(nil)
	p.Plant = plant.Name
	r, result := recording.Run(p, sim.Options{})

	shown := r.Harm != nil && r.Harm.Class == l.Shows
	ledAsTold := strings.Contains(fmt.Sprint(r.Leaders(p.Streams[0].Name)), l.Leaders)
	return shown && ledAsTold && result.Events <= lessonEventsMax
}

// passes reports whether all is well with the rule. In a lesson about an outage, the client must be served during the faults.
func (l *Lesson) passes(p *plan.Plan) bool {
	r := sim.Run(p, sim.Options{})
	if r.Class() != "" || r.Events > lessonEventsMax {
		return false
	}
	return l.Shows != recording.Unserved || lastOfThePlan(r).Outcome == history.OK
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
