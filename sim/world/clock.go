package world

import (
	"time"

	"weir/node/event"
	"weir/sim/internal/plan"
	"weir/sim/internal/sched"
)

// clock adapts a machine to node.Clock.
type clock machine

// million is the scale of the drift.
const million = 1_000_000

// mono is the node's monotonic clock: nanoseconds since its start, at the rate of its drift. It does not count a suspend.
func (m *machine) mono() int64 {
	elapsed := m.w.now - m.bootAt - m.sleep.total(m.w.now)
	rate := m.w.plan.Drift(m.Index)
	return 1 + elapsed + elapsed/million*rate + elapsed%million*rate/million
}

// time reads the machine's clocks.
func (m *machine) time() event.Time {
	return event.Time{Mono: m.mono(), Wall: Epoch + m.w.now + m.wallOffset}
}

// StepClock moves the wall clock of a server, whether it runs or not.
func (w *World) StepClock(server int, by time.Duration) {
	w.countFault(&plan.Fault{Kind: plan.FaultClock}, server) // The checker of histories goes by this count.
	w.machines[server].wallOffset += int64(by)
}

// Now implements node.Clock.
func (c *clock) Now() event.Time { return (*machine)(c).time() }

// Wake implements node.Clock.
func (c *clock) Wake(at int64) {
	m := (*machine)(c)
	if at == 0 {
		m.wakes++
		m.wakeAt = 0
		return
	}
	scale := million + m.w.plan.Drift(m.Index)
	ticks := max(at-1, 0)
	when := m.bootAt + m.sleep.total(m.w.now) + ticks/scale*million + (ticks%scale*million+scale-1)/scale
	when = max(when, m.w.now)
	if when == m.wakeAt {
		return
	}
	m.wakes++
	m.wakeAt = when
	m.pushLife(sched.Event{At: when, Kind: evWake, N: m.wakes})
}

// slicePauseNanos is how long a slice of long work takes, so that other events happen between two of them.
const slicePauseNanos = 200_000
