package verdict

import (
	"weir/linearizability/witness"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// WitnessRules returns what package witness may assume about a stream of the plan, in a run that has lasted for the given virtual
// nanoseconds and whose leaders had the right time.
func WitnessRules(p *plan.Plan, stream int, lasted int64) witness.Stream {
	rules := witness.Stream{Retention: witness.KeepsAll, WindowNanos: Rules(p, stream).Window}
	s := &p.Streams[stream]
	expires := s.MaxAgeMillis != 0 && s.MaxAgeMillis*1_000_000 <= lasted
	if expires || s.MaxMsgs != 0 || s.MaxMsgsPerSubject != 0 || s.MaxBytes != 0 {
		rules.Retention = witness.DropsAny
	}
	return rules
}

// Noticed returns a contradiction among the answers that clients have had until now, which takes no read-back, or nil.
func Noticed(p *plan.Plan, o *workload.Observations, now int64) []Finding {
	for i := range p.Streams {
		var ops []*witness.Op
		for _, r := range o.History.Records {
			if r.Stream == p.Streams[i].Name {
				ops = append(ops, &witness.Op{Record: r})
			}
		}
		if found := witness.Find(ops, WitnessRules(p, i, now)); len(found) > 0 {
			wrong := found[0].Proof[len(found[0].Proof)-1]
			return []Finding{{Class: "not-linearizable", At: wrong.Return, Detail: sprintf("%s: %s", wrong.Stream, found[0].Class)}}
		}
	}
	return nil
}
