// Package diskwatch tells from the times of storage operations whether a server's disk has stalled, and how it compares with the disks of
// the other servers.
//
// A stall is judged against a fixed time. Slowness is relative: a server gives way only to those that are clearly faster, so nothing moves
// when all are slow. A disk that is not in use is not watched, and costs no timer.
package diskwatch

import (
	"fmt"
	"slices"
	"time"

	"weir/node/event"
	"weir/node/internal/step"
	"weir/transport/peerwire"
)

const (
	// LogTimeout is how long operations on the log may wait, with none completing, before that is a stall.
	LogTimeout = 3 * time.Second
	// StoreTimeout is the same for the others, one of which can write a whole checkpoint.
	StoreTimeout = 5 * time.Second

	// interval is the time between two checks while the disk is in use.
	interval = time.Second
)

// Watch watches the disk of one server. It is not safe for concurrent use.
type Watch struct {
	step    *step.Context
	queues  [event.DiskQueues]queue
	latency latency
	checkAt int64 // monotonic time of the next check, or 0
}

// queue is the state of an event.DiskQueue. Each is timed by itself, or reads from the page cache would hide a sync that hangs.
type queue struct {
	name    string
	timeout time.Duration
	pending int
	since   int64 // monotonic time of the last completion, or of the submission that ended an idle period
	stalled bool
}

// New returns the Watch of a server that has just started.
func New(ctx *step.Context) *Watch {
	w := &Watch{step: ctx}
	for i := range w.queues {
		w.queues[i] = queue{name: "message store", timeout: StoreTimeout}
	}
	w.queues[event.LogQueue] = queue{name: "write-ahead log", timeout: LogTimeout}
	return w
}

// queueOf returns the state of a queue, or nil for one that does not use the disk.
func (w *Watch) queueOf(id event.DiskQueue) *queue {
	if id == event.UnpackQueue {
		return nil
	}
	return &w.queues[id]
}

// anyStalled reports whether a queue with the name of q has stalled. The operator hears of those of the store as one.
func (w *Watch) anyStalled(q *queue) bool {
	return slices.ContainsFunc(w.queues[:], func(other queue) bool { return other.stalled && other.name == q.name })
}

// Begin records that an operation has been submitted. End must follow.
func (w *Watch) Begin(id event.DiskQueue) {
	q := w.queueOf(id)
	if q == nil {
		return
	}

	if q.pending == 0 {
		q.since = w.step.Mono
	}
	q.pending++
	w.arm()
}

// End records that an operation has completed, with or without an error.
func (w *Watch) End(id event.DiskQueue, kind event.OpKind) {
	q := w.queueOf(id)
	if q == nil {
		return
	}

	took := w.waited(q)
	if kind == event.Persist {
		w.latency.add(took)
	}
	wasStalled := q.stalled
	q.stalled = false
	if wasStalled && !w.anyStalled(q) {
		w.step.Log(event.Info, fmt.Sprintf("The disk responds again: the %s had stalled for %v", q.name, took.Round(time.Second)))
	}

	q.pending--
	q.since = w.step.Mono
}

func (w *Watch) arm() {
	if w.checkAt == 0 {
		w.checkAt = w.step.Mono + int64(interval)
	}
}

// waited returns how long the operations of a queue have made no progress.
func (w *Watch) waited(q *queue) time.Duration {
	if q.pending == 0 {
		return 0
	}
	return time.Duration(w.step.Mono - q.since)
}

// Deadline returns the monotonic time at which Check is due, or 0.
func (w *Watch) Deadline() int64 { return w.checkAt }

// Check looks for stalls and updates the latency, if that is due. It reports whether there is a new sample of the latency.
func (w *Watch) Check() (sampled bool) {
	if w.checkAt == 0 || w.step.Mono < w.checkAt {
		return false
	}
	late := w.step.Mono - w.checkAt
	w.checkAt = 0

	for i := range w.queues {
		q := &w.queues[i]
		if q.pending == 0 {
			continue
		}
		w.arm()
		if late > int64(interval) && !q.stalled {
			// The process was not running, and the completion may be the next thing that it hears.
			q.since = min(q.since+late, w.step.Mono)
		}
		if !q.stalled && w.waited(q) >= q.timeout {
			if !w.anyStalled(q) {
				w.step.Log(event.Error, "The disk has stalled: "+w.explain(q))
			}
			q.stalled = true
		}
	}

	if w.State().Stalled() {
		w.latency.reset(StoreTimeout)
		return true
	}
	return w.latency.sample(w.step.Mono, w.waited(&w.queues[event.LogQueue]))
}

func (w *Watch) explain(q *queue) string {
	return fmt.Sprintf("the %s has been waiting for %v; check the volume; JetStream continues here once it responds, and meanwhile "+
		"on the other replicas, if any", q.name, w.waited(q).Round(time.Second))
}

// Stall describes the present stall for the operator and says how long it has lasted, or returns "" and 0.
func (w *Watch) Stall() (text string, lasted time.Duration) {
	for i := range w.queues {
		q := &w.queues[i]
		if q.stalled && w.waited(q) > lasted {
			text, lasted = w.explain(q), w.waited(q)
		}
	}
	return text, lasted
}

// State returns what the other servers should know. It changes rarely.
func (w *Watch) State() peerwire.Disk {
	log, store := &w.queues[event.LogQueue], &w.queues[event.ReadQueue]
	return peerwire.Disk{Latency: w.latency.announced, LogStalled: log.stalled, StoreStalled: w.anyStalled(store)}
}
