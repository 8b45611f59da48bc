package world

import (
	"slices"

	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
)

// While a machine is suspended, Linux stops its monotonic clock and all timers. Only the wall clock shows afterwards that time has passed.

// sleep records the suspends of a machine since its process started.
type sleep struct {
	since int64 // world time at which the present suspend began; 0 while the machine is awake
	nanos int64 // duration of the suspends that have ended
}

// total returns how much time the monotonic clock has missed.
func (s sleep) total(now int64) int64 {
	if s.since == 0 {
		return s.nanos
	}
	return s.nanos + now - s.since
}

// pause begins a FaultPause.
func (m *machine) pause(f *plan.Fault) {
	m.Paused = m.Node != nil
	awake := m.sleep.since == 0
	if m.Paused && awake && plan.SuspendsMachine(f) && !m.w.stepMayHide(f) {
		m.sleep.since = m.w.now
	}
}

// stepMayHide reports whether a wall clock is set back while a lease from before a suspend could last. Neither clock might show the suspend
// then, which is beyond what leases assume, so only the process is paused.
func (w *World) stepMayHide(suspend *plan.Fault) bool {
	election := w.plan.Cluster.TickMillis * int64(w.plan.Cluster.ElectionTicks)
	from, to := suspend.AtMillis-election, suspend.AtMillis+suspend.DurMillis+election
	return slices.ContainsFunc(w.faults, func(f plan.Fault) bool {
		return f.Kind == plan.FaultClock && f.N < 0 && from <= f.AtMillis && f.AtMillis <= to
	})
}

// continueClock ends the suspend of the machine, if there is one, and postpones its timer by as long.
func (m *machine) continueClock() {
	if m.sleep.since == 0 {
		return
	}
	missed := m.w.now - m.sleep.since
	m.sleep = sleep{nanos: m.sleep.nanos + missed}

	if m.wakeAt != 0 {
		m.wakes++
		m.wakeAt = max(m.wakeAt+missed, m.w.now)
		m.pushLife(sched.Event{At: m.wakeAt, Kind: evWake, N: m.wakes})
	}
}
