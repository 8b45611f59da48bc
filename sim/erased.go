package sim

import "weir/sim/verdict"

// erasedWithin is the time in which a server removes an erased message from all its files, and erasedEvery the time between two searches.
const (
	erasedWithin = 60 * second
	erasedEvery  = 5 * second
)

// erasuresEnd waits until no disk has a copy of an erased message. All servers have applied all erasures by now, and none crashes any
// more, so the promised time has begun for each of them. No time passes in a run whose disks are clean already.
func (r *run) erasuresEnd() []verdict.Finding {
	for limit := r.world.Now() + erasedWithin; !r.stopped(); {
		survivor := r.world.Invariants.Unerased()
		if survivor == "" {
			return nil
		}
		if r.world.Now() >= limit {
			return []verdict.Finding{{Class: "erased-survives", Detail: survivor, At: r.world.Now()}}
		}
		r.load.Dismiss()
		r.world.RunUntil(r.world.Now()+erasedEvery, r.stopped)
	}
	return r.trouble("the erasures", true)
}
