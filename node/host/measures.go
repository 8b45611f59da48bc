package host

import (
	"time"

	"weir/node/event"
	"weir/node/monitor"
)

// Measure adds queue lengths and sync times to a snapshot.
func (h *Host) Measure(s *monitor.Snapshot) {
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
	storage := w.host.node.Storage()
	if w != &w.host.log || w.host.options.SyncInterval > 0 {
		return storage.Do(ops, w.completions[:0])
	}
	begin := time.Now()
	done := storage.Do(ops, w.completions[:0])
	w.noteSync(begin)
	return done
}

// noteSync records the duration of a sync.
func (w *worker) noteSync(begin time.Time) {
	took := time.Since(begin)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.syncs.Add(int64(took))
}
