package host

import (
	"time"

	"weir/node/event"
	"weir/node/monitor"
)

// Measure adds queue lengths, busy times, sync times and dropped log lines to a snapshot.
func (h *Host) Measure(s *monitor.Snapshot) {
	s.Busy = monitor.BusyTimes{EngineNanos: h.mu.held.nanos.Load(), LogNanos: h.logBusy.nanos.Load(), StoreNanos: h.storeBusy.nanos.Load()}
	s.LogLinesDropped = h.logQueue.Dropped()
	if s.Memory != nil {
		s.Memory = append(s.Memory, monitor.MemoryPart{Name: "block_writes", Bytes: int64(h.store.heldBytes())})
		s.Memory = append(s.Memory, monitor.MemoryPart{Name: "incoming", Bytes: int64(h.incomingBytes())})
	}
	s.Queues = append(s.Queues, h.log.measure("Writes of the log"), h.store.measure("Operations of the storage"))
	h.log.mu.Lock()
	defer h.log.mu.Unlock()
	s.Syncs = h.log.syncs
}

// measure describes the queue of the worker.
func (w *worker) measure(name string) monitor.Queue {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := monitor.Queue{Name: name, Pending: len(w.queue)}
	if w.busy {
		q.InProgress = len(w.taken)
	}
	return q
}

// perform executes operations and appends their completions. Log appends include the sync unless the mode is lazy.
func (w *worker) perform(ops []event.Op) []event.Completion {
	defer w.busyTime().addSince(uptime())
	defer w.host.logQueue.FlushOnPanic()
	do := w.host.node.Storage().Do
	if w.do != nil {
		do = w.do
	}

	if last := &ops[len(ops)-1]; !last.Kind.Completes() {
		var done []event.Completion
		w.host.watched(last.Queue(), func() { done = do(ops, w.completions[:0]) })
		w.host.progress.Advance(last.Queue()) // an operation that completes may wait behind thousands of these
		return done
	}
	if w != &w.host.log || w.host.options.SyncInterval > 0 {
		return do(ops, w.completions[:0])
	}
	begin := time.Now()
	done := do(ops, w.completions[:0])
	w.noteSync(begin)
	return done
}

// noteSync records the duration of a sync.
func (w *worker) noteSync(begin time.Time) {
	took := time.Since(begin)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.syncs.Add(int64(took))
	if w.host.options.SyncInterval == 0 { // a lazy append does not wait for this sync
		w.inline.noteSync(took)
	}
}
