package engine

import "weir/node/internal/step"

// statisticsNanos is the interval of the STATSZ broadcast.
const statisticsNanos = int64(10e9)

// fire handles expired timers.
func (e *Engine) fire() {
	for {
		t, ok := e.step.Timers.Pop(e.step.Mono)
		if !ok {
			break
		}
		switch t.Kind {
		case step.TimerAsk:
			e.forward.Retry()
		case step.TimerSlice:
			e.tenants.RunSlice(t.At)
		case step.TimerBatches:
			e.ingest.AbandonIdle()
		case step.TimerArchives:
			e.archives.Tick()
		case step.TimerStatistics:
			e.view.TellStatistics()
			e.step.Timers.Set(e.step.Mono+statisticsNanos, step.TimerStatistics, 0)
		case step.TimerUnreadable:
			e.supply.RetryReads()
		default:
			e.groups.HandleTimer(t)
		}
	}
	e.groups.WakeTransfers()
	e.copies.Mirrors.Tick()
	if at := e.supply.Desk.Deadline(); at != 0 && at <= e.step.Mono {
		e.supply.Desk.Tick(e.step.Mono)
	}
}
