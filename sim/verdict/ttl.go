package verdict

import (
	"weir/sim/internal/scenario"
	"weir/sim/plan"
	"weir/sim/workload"
)

// ttls checks messages with TTLs: none expires early or remains long after its TTL, and exactly one marker replaces it. If clocks jump,
// times are not checked and the marker may have expired too.
func ttls(p *plan.Plan, o *workload.Observations) []Finding {
	if o.Lives == nil {
		return nil
	}
	final := o.Lives.Final
	if final == nil {
		return nil
	}
	var found []Finding
	add := func(at int64, class, format string, args ...any) {
		found = append(found, Finding{Class: class, At: at, Detail: p.Lives.Name + ": " + sprintf(format, args...)})
	}
	clock := clocksOf(p)
	timed := !clock.jump
	least, most := uint64(0), uint64(0) // bounds of the last sequence: a message and its marker take one each
	for i, seen := range final.Seen {
		ttl := int64(p.Lives.Messages[i].Seconds) * 1_000_000_000
		least, most = least+uint64(seen.Final), most+uint64(seen.Final)
		if clock.jump && ttl > 0 && seen.Final == scenario.TTLNone && seen.SentAt != 0 {
			most += uint64(scenario.TTLMarked)
			if seen.AckedAt != 0 {
				least += uint64(scenario.TTLStored)
			}
		}
		switch {
		case seen.AckedAt == 0:
		case seen.Final == scenario.TTLNone && (timed || ttl == 0), ttl == 0 && seen.Final != scenario.TTLStored:
			add(seen.FinalAt, "life-lost", "message %d, for %d s, has left nothing that it should", i, ttl/1_000_000_000)
		case timed && ttl > 0 && seen.GoneAt != 0 && seen.GoneAt < clock.earliest(seen.SentAt+ttl):
			add(seen.GoneAt, "life-short", "message %d ended %d ms before its time", i, (seen.SentAt+ttl-seen.GoneAt)/1_000_000)
		case timed && ttl > 0 && seen.Final == scenario.TTLStored && seen.FinalAt > clock.latest(seen.AckedAt+ttl):
			add(seen.FinalAt, "life-overdue", "message %d is there %d ms after its end", i, (seen.FinalAt-seen.AckedAt-ttl)/1_000_000)
		}
	}
	if final.Last < least || final.Last > most {
		add(0, "marked-twice", "the last sequence is %d, messages and markers have %d to %d", final.Last, least, most)
	}
	return found
}
