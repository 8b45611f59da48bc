package engine

import "weir/node/internal/step"

// The interval of the STATSZ broadcast doubles from the first to the usual one, so that monitors soon see a server that has started.
const (
	firstStatisticsNanos = int64(250e6)
	statisticsNanos      = int64(10e9)
)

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
			e.statisticsInterval = min(2*e.statisticsInterval, statisticsNanos)
			e.step.Timers.Set(e.step.Mono+e.statisticsInterval, step.TimerStatistics, 0)
		default:
			e.groups.HandleTimer(t)
		}
	}
	e.groups.WakeTransfers()
	e.jetstream.Tick()
}
