package engine

import "weir/node/internal/step"

// statisticsNanos is the interval of the STATSZ broadcast.
const statisticsNanos = int64(10e9)

// handleTimers handles expired timers.
func (e *Engine) handleTimers() {
	for {
		t, ok := e.step.Timers.Pop(e.step.Mono)
		if !ok {
			break
		}
		switch t.Kind {
		case step.TimerAsk, step.TimerBatches, step.TimerArchives, step.TimerUnreadable:
			e.jetstream.HandleTimer(t.Kind)
		case step.TimerSlice:
			e.accounts.RunSlice(t.At)
		case step.TimerStatistics:
			e.collector.AnnounceStatistics()
			e.step.Timers.Set(e.step.Mono+statisticsNanos, step.TimerStatistics, 0)
		default:
			e.groups.HandleTimer(t)
		}
	}
	e.groups.WakeTransfers()
	e.jetstream.Tick()
}
