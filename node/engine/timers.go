package engine

import "weir/node/timers"

// statisticsNanos is the interval of the STATSZ broadcast.
const statisticsNanos = int64(10e9)

// fire handles expired timers.
func (e *Engine) fire() {
	for {
		t, ok := e.timers.Pop(e.now.Mono)
		if !ok {
			break
		}
		switch t.Kind {
		case timers.Ask:
			e.retryQueries()
		case timers.Slice:
			e.slice(t.At)
		case timers.Batches:
			e.batches.abandonIdle()
		case timers.Archives:
			e.archives.tickArchives()
		case timers.Statistics:
			e.view.TellStatistics()
			e.timers.Set(e.now.Mono+statisticsNanos, timers.Statistics, 0)
		case timers.Unreadable:
			e.readAgain()
		default:
			e.groups.Fire(t)
		}
	}
	e.groups.WakeTransfers()
	e.mirrors.Tick()
	if e.desk != nil {
		if at := e.desk.Deadline(); at != 0 && at <= e.now.Mono {
			e.desk.Tick(e.now.Mono)
		}
	}
}
