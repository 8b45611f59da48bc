package verdict

import (
	"weir/sim/internal/scenario"
	"weir/sim/plan"
	"weir/sim/workload"
)

// batches checks the batch stream. An atomic batch is stored contiguously in full or not at all; a fast batch is stored as a prefix.
// Acknowledged batches are at the acknowledged sequences, refused ones are absent, and none is stored twice.
func batches(p *plan.Plan, o *workload.Observations) []Finding {
	if o.Batches == nil {
		return nil
	}
	final := o.Batches.Final
	if final == nil || !final.Whole {
		return nil
	}
	var found []Finding
	add := func(class, format string, args ...any) {
		found = append(found, Finding{Class: class, Detail: p.Batches.Name + ": " + sprintf(format, args...)})
	}
	type attempt struct{ batch, number int }
	stored := map[attempt][]scenario.StoredMember{}
	for _, m := range final.Members {
		key := attempt{m.Batch, m.Attempt}
		stored[key] = append(stored[key], m)
	}
	times := map[int]int{}
	for _, a := range final.Attempts {
		spec, members := &p.Batches.Batches[a.Batch], stored[attempt{a.Batch, a.Number}]
		if len(members) > 0 {
			times[a.Batch]++
		}
		for i, m := range members {
			if m.Number != i+1 || !spec.Fast && m.Seq != members[0].Seq+uint64(i) {
				add("batch-torn", "batch %d, attempt %d, is stored as %v", a.Batch, a.Number, members)
				break
			}
		}
		switch {
		case !spec.Fast && len(members) != 0 && len(members) != spec.Count:
			add("batch-half", "%d of %d messages of batch %d, attempt %d, are stored", len(members), spec.Count, a.Batch, a.Number)
		case a.Refused && len(members) != 0:
			add("batch-refused-stored", "batch %d, attempt %d, was refused and is stored as %v", a.Batch, a.Number, members)
		case a.Acked && (len(members) != a.Count || a.Count > 0 && members[a.Count-1].Seq != a.Seq):
			add("batch-lost", "batch %d, attempt %d, was acknowledged with %d messages up to %d, stored is %v", a.Batch, a.Number, a.Count, a.Seq, members)
		case a.Flow > len(members):
			add("batch-lost", "%d messages of fast batch %d were acknowledged, stored is %v", a.Flow, a.Batch, members)
		}
	}
	if stepsClock(p) || p.Drifts() {
		return found // the duplicate window may have passed between two attempts
	}
	for i := range p.Batches.Batches {
		if times[i] > 1 {
			add("batch-twice", "%d attempts of batch %d are stored, with the same message ids", times[i], i)
		}
	}
	return found
}
