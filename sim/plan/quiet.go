package plan

import (
	"fmt"
	"slices"

	"weir/sim/internal/keyed"
)

// Quiet is a stream with one message, whose timer comes due during a fault. Nothing else happens in it, so only the timer can wake it.
type Quiet struct {
	// Timer is the kind of timer.
	Timer string `json:"timer"`
	// Replicas is how many servers hold the stream.
	Replicas int `json:"replicas"`
	// DueMillis is about when the timer comes due.
	DueMillis int64 `json:"due_ms"`
}

// The timers of a Quiet.
const (
	TimerMaxAge   = "max-age"
	TimerTTL      = "ttl"
	TimerSchedule = "schedule"
	TimerAckWait  = "ack-wait"
)

var timers = []string{TimerMaxAge, TimerTTL, TimerSchedule, TimerAckWait}

// quietPerMille is the share of plans with faults and right clocks that have a Quiet.
const quietPerMille = 200

// addQuiet needs the final faults of the plan.
func (g *generator) addQuiet() {
	r, ok := g.drawApp("quiet", quietPerMille)
	_, _, blackout := g.Forgiven()
	if !ok || len(g.Faults) == 0 || g.WrongClocks() || blackout || g.Cluster.AloneMillis > 0 {
		return
	}
	// The later the fault, the fewer follow that could wake the stream by making it elect a leader.
	f := g.Faults[max(len(g.Faults)-1-r.Exp(2), 0)]
	g.Quiet = &Quiet{Timer: keyed.Pick(r, timers...), Replicas: g.SafeReplicas(), DueMillis: f.AtMillis + int64(r.Below(int(f.DurMillis)+1))}
	if !g.destroysData() && g.Cluster.LazyMillis == 0 && r.Chance(300) {
		g.Quiet.Replicas = 1
	}
}

func (q *Quiet) validate() error {
	if q != nil && (!slices.Contains(timers, q.Timer) || q.Replicas < 1 || !inRun(q.DueMillis)) {
		return fmt.Errorf("%w: quiet %+v", ErrInvalid, *q)
	}
	return nil
}
