package host

import (
	"math"
	"runtime"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/sysinfo"
	"weir/node/internal/budget"
	"weir/node/monitor/collector"
	"weir/spec/ident"
	"weir/transport/tcp"
)

// newIntake returns the bound on the large messages that are being received, or nil if there is enough memory.
func newIntake(memory budget.Budget) *tcp.Intake {
	if !memory.Short() {
		return nil
	}
	return tcp.NewIntake(memory.Fit(budget.Incoming, math.MaxInt))
}

// limitMemory makes the large messages of the connection wait for their share of the memory limit.
func (c *connection) limitMemory() {
	if h := c.host; h.intake != nil {
		c.UseIntake(h.intake, func(bytes int) { h.step(event.Input{Kind: event.AwaitsMemory, Conn: ident.Conn(c.ID()), N: bytes}) })
	}
}

// incomingBytes returns the size of the large messages that connections hold.
func (h *Host) incomingBytes() int {
	if h.intake == nil {
		return 0
	}
	return h.intake.Bytes()
}

const (
	// heapPoll is how often the host looks whether the garbage collector has run.
	heapPoll = 200 * time.Millisecond
	// While memory is short, the collector is run after recheckInterval without a collection, or an idle server would keep its warning for
	// minutes after the cause has gone. With a large heap the interval is longer: recheckCostRatio times what a collection takes.
	recheckInterval  = 10 * time.Second
	recheckCostRatio = 30
)

// watchHeap tells the engine what the garbage collector finds in use, until the shutdown.
func (h *Host) watchHeap() {
	poll := time.NewTicker(heapPoll)
	defer poll.Stop()

	var pressure collector.MemoryPressure
	var reported uint64 // the number of the last collection that the engine knows of
	var reportedAt time.Time
	var cost time.Duration
	for {
		select {
		case <-h.quit:
			return
		case <-poll.C:
		}

		recheck := pressure == collector.MemoryShort && time.Since(reportedAt) >= max(recheckInterval, recheckCostRatio*cost)
		if recheck || pressure == collector.MemorySuspected {
			begin := time.Now()
			runtime.GC()
			cost = time.Since(begin)
		}
		live, collection := sysinfo.LiveBytes()
		if collection == reported {
			continue
		}
		reported, reportedAt = collection, time.Now()

		// Incoming messages exceed their share if clients stall, and the operator should hear of that.
		queued := h.store.heldBytes() + min(h.incomingBytes(), h.budget.Fit(budget.Incoming, math.MaxInt))
		h.step(event.Input{Kind: event.HeapMeasured, N: max(live-queued, 0)})
		h.View(func(e *engine.Engine, _ event.Time) { pressure = e.View().MemoryPressure() })
	}
}
