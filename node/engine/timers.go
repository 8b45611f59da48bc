package engine

import "weir/node/timers"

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
		case timers.Ask:
			e.forward.Retry()
		case timers.Slice:
			e.tenants.RunSlice(t.At)
		case timers.Batches:
			e.ingest.AbandonIdle()
		case timers.Archives:
			e.archives.Tick()
		case timers.Statistics:
			e.view.TellStatistics()
			e.step.Timers.Set(e.step.Mono+statisticsNanos, timers.Statistics, 0)
		case timers.Unreadable:
			e.supply.RetryReads()
		default:
			e.groups.Fire(t)
		}
	}
	e.groups.WakeTransfers()
	e.copies.Mirrors.Tick()
	if at := e.supply.Desk.Deadline(); at != 0 && at <= e.step.Mono {
		e.supply.Desk.Tick(e.step.Mono)
	}
}
