package verdict

import (
	"weir/sim/internal/scenario"
	"weir/sim/plan"
	"weir/sim/workload"
)

// schedules checks scheduled messages: each due time fires once and never early, and missed times are coalesced into one message. If clocks
// jump, the first and last firing times are not checked.
func schedules(p *plan.Plan, o *workload.Observations) []Finding {
	if o.Schedules == nil || o.Schedules.Final == nil {
		return nil
	}
	final := o.Schedules.Final
	var found []Finding
	add := func(at int64, class, format string, args ...any) {
		found = append(found, Finding{Class: class, At: at, Detail: p.Schedules.Name + ": " + sprintf(format, args...)})
	}
	const second = int64(1_000_000_000)
	clock := clocksOf(p)
	timed := !clock.jump
	for i, seen := range final.Seen {
		spec := &p.Schedules.Each[i]
		every := int64(spec.Seconds) * second
		next := spec.AtMillis*1_000_000 + every // when it is due first, at the earliest
		if spec.Repeats {
			next -= second / 2 // counted from the nearest second
		}
		for n, fired := range seen.Fired {
			switch {
			case n > 0 && !spec.Repeats, n > 0 && fired.At < next:
				add(fired.At, "fired-twice", "schedule %d published again at %d ms, it was due at %d ms", i, fired.At/1_000_000, next/1_000_000)
			case timed && fired.At < clock.earliest(next):
				add(fired.At, "fired-early", "schedule %d published %d ms before its time", i, (next-fired.At)/1_000_000)
			case spec.Repeats && fired.Next < fired.At-second:
				add(fired.At, "fired-for-the-past", "schedule %d is due next %d ms before it has published", i, (fired.At-fired.Next)/1_000_000)
			}
			next = fired.Next
		}
		missing := len(seen.Fired) == 0 || spec.Repeats
		if late := final.At - clock.latest(max(next, seen.AckedAt)); timed && seen.AckedAt != 0 && missing && late > scenario.ScheduleOverdue {
			add(final.At, "schedule-overdue", "schedule %d has not published for %d ms", i, late/1_000_000)
		}
	}
	return found
}
