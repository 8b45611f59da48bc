package host

import (
	"sync"
	"time"

	"weir/node/event"
	"weir/node/monitor"
	"weir/node/storage"
)

// IdleAfter is how long the log must be idle before the worker prepares space for later appends.
const IdleAfter = 50 * time.Millisecond

// worker executes storage operations, those of a group in order, one batch at a time, on its own goroutine or inline on a reader's.
type worker struct {
	host *Host
	// idle, when not nil, is called while there is nothing to do, as long as it returns true.
	idle func() bool
	// chore runs between two batches after each call of order.
	chore func()
	// readsFirst makes a batch consist of the queued reads and one turn of the rest, instead of the whole queue. A read then never waits
	// for a long backlog of writes, and reads cannot starve writes.
	readsFirst bool
	// do, when not nil, is called in place of Storage.Do.
	do func(ops []event.Op, done []event.Completion) []event.Completion

	mu        sync.Mutex
	queue     []event.Op
	taken     []event.Op // the running batch; its memory is reused for a later queue
	spare     []event.Op // memory for the next queue
	bytes     int        // of the appends in queue
	reads     bool       // queue holds a Fetch
	busy      bool       // a batch is running
	ordered   bool       // the chore is due
	stopped   bool
	wakeup    chan struct{}
	idleTimer *time.Timer   // fires when idle is due
	idleArmed bool          // the timer is armed
	beganAt   time.Duration // uptime at which the last batch began
	endedAt   time.Time     // when the last batch ended
	done      sync.WaitGroup
	syncs     monitor.Histogram // durations of log syncs
	inline    inlining

	// Scratch space of the goroutine that runs a batch.
	completions []event.Completion
	inputs      []event.Input
}

// KeptMax bounds the capacity, in elements, of the slices that a worker reuses.
const KeptMax = 256

func (w *worker) init(h *Host) {
	w.host = h
	w.wakeup = make(chan struct{}, 1)
	w.idleTimer, w.idleArmed = time.NewTimer(IdleAfter), true
}

func (w *worker) start() {
	w.done.Add(1)
	go w.run()
}

// stop lets running operations finish and drops the rest; see Host.drain. The caller waits for done.
func (w *worker) stop() {
	w.mu.Lock()
	w.stopped = true
	w.mu.Unlock()
	w.wake()
}

// submit queues an operation. The caller must call drive or wake.
func (w *worker) submit(op event.Op) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue = append(w.queue, op)
	w.reads = w.reads || op.Kind == event.Fetch
	for i := range op.Writes {
		for j := range op.Writes[i].Entries {
			w.bytes += len(op.Writes[i].Entries[j].Data)
		}
	}
}

func (w *worker) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}

// drive wakes the worker if it is idle and has work.
func (w *worker) drive() {
	w.mu.Lock()
	due := w.canBegin()
	w.mu.Unlock()
	if due {
		w.wake()
	}
}

// canBegin reports whether a batch can start now; mu is held.
func (w *worker) canBegin() bool { return len(w.queue) > 0 && !w.busy && !w.stopped }

// hasQueued reports whether operations are queued.
func (w *worker) hasQueued() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.queue) > 0
}

// backlog returns how many operations are queued or running, and for how long the current batch has run.
func (w *worker) backlog() (ops int, running time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.busy {
		running = uptime() - w.beganAt
	}
	return len(w.queue) + len(w.taken), running
}

// begin takes the next batch. The caller holds mu, and calls end after executing it.
func (w *worker) begin() []event.Op {
	n := len(w.queue)
	if w.readsFirst {
		if n = 0; w.reads {
			n = storage.ReadsFirst(w.queue)
		}
		n += turn(w.queue[n:])
	}
	if n < len(w.queue) {
		w.taken, w.queue = w.queue[:n:n], w.queue[n:]
	} else {
		w.taken, w.queue, w.spare = w.queue, w.spare, nil
	}
	w.bytes, w.reads, w.busy = 0, false, true
	w.beganAt = uptime()
	return w.taken
}

// order schedules the chore for the next gap between batches.
func (w *worker) order() {
	w.mu.Lock()
	w.ordered = true
	busy := w.busy
	w.mu.Unlock()
	if !busy {
		w.wake()
	}
}

// end finishes a batch and restarts the idle timer.
func (w *worker) end() {
	w.release()
	w.mu.Lock()
	w.arm(IdleAfter)
	w.mu.Unlock()
}

// arm starts the idle timer; mu is held. A running timer is left alone and re-arms itself if it fires early, which is cheaper than a reset
// per append.
func (w *worker) arm(after time.Duration) {
	if !w.idleArmed {
		w.idleArmed = true
		w.idleTimer.Reset(after)
	}
}

// release runs the chore if it is due, marks the worker as free, and wakes it if operations have been queued meanwhile.
func (w *worker) release() {
	w.mu.Lock()
	if w.ordered {
		w.ordered = false
		w.mu.Unlock()
		w.chore()
		w.mu.Lock()
	}
	if w.taken != nil {
		w.endedAt = time.Now()
		if cap(w.taken) <= KeptMax {
			w.spare = w.taken[:0]
		}
	}
	w.taken, w.busy = nil, false
	more := len(w.queue) > 0 || w.ordered || w.stopped
	w.mu.Unlock()
	if more {
		w.wake()
	}
}

func (w *worker) run() {
	defer w.done.Done()
	defer w.idleTimer.Stop()
	for {
		w.mu.Lock()
		if w.ordered && !w.busy {
			w.busy = true
			w.mu.Unlock()
			w.end()
			continue
		}
		if w.stopped && !w.busy {
			w.mu.Unlock()
			return
		}
		if w.busy || len(w.queue) == 0 {
			w.mu.Unlock()
			select {
			case <-w.wakeup:
			case <-w.idleTimer.C:
				w.runIdleWork()
			}
			continue
		}
		batch := w.begin()
		w.mu.Unlock()
		left := w.execute(batch)
		if len(left) >= concurrentFlushMin && w.hasQueued() {
			go left.flush() // order only matters within a connection
		} else {
			left.flush()
		}
		w.end()
	}
}

// concurrentFlushMin is the number of connections from which responses are flushed concurrently with the next append. A socket write takes about a
// tenth of a sync.
const concurrentFlushMin = 2

// runIdleWork runs one piece of idle work, unless a batch is running; its end restarts the timer.
func (w *worker) runIdleWork() {
	w.mu.Lock()
	w.idleArmed = false
	if w.idle == nil || w.busy || len(w.queue) > 0 {
		w.mu.Unlock()
		return
	}
	if early := IdleAfter - time.Since(w.endedAt); early > 0 {
		w.arm(early)
		w.mu.Unlock()
		return
	}
	w.busy = true
	w.mu.Unlock()
	more := w.idle()
	w.release()
	if more {
		w.mu.Lock()
		w.arm(IdleAfter / 10)
		w.mu.Unlock()
	}
}

// CompletedBytesMax bounds the read results that are buffered before the node receives them.
const CompletedBytesMax = 4 << 20

// execute executes a batch and reports the completions: appends in one step, other operations in several, so that reads do not wait for
// checkpoints behind them. The caller flushes the output of the last step.
func (w *worker) execute(batch []event.Op) (left touched) {
	h := w.host
	if w == &h.log {
		h.sysmon.use()
		h.store.waitForRoom()
	}
	for len(batch) > 0 && !w.isStopping() {
		n := turn(batch)
		completions := w.perform(batch[:n])
		h.store.wrote(batch[:n])
		clear(batch[:n])
		batch = batch[n:]
		if len(completions) == 0 {
			h.unfinished.end(n)
			continue
		}
		inputs := w.inputs[:0]
		for i := range completions {
			inputs = append(inputs, event.Input{Kind: event.Done, Done: completions[i]})
		}
		h.mu.Lock()
		touched := h.advance(inputs...)
		h.unfinished.end(n)
		if w == &h.log && len(batch) == 0 {
			left = touched
		} else {
			touched.flush()
			h.log.drive()
		}
		clear(completions)
		clear(inputs)
		if cap(completions) <= KeptMax && cap(inputs) <= KeptMax {
			w.completions, w.inputs = completions, inputs
		}
	}
	return left
}

// isStopping reports whether the worker is stopping.
func (w *worker) isStopping() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped
}

// turnKeepsMax bounds the block writes of one turn. However small, each may have to sync and close the files of another group.
const turnKeepsMax = 16

// turn returns how many operations to execute before reporting to the node.
func turn(batch []event.Op) int {
	bytes, keeps := 0, 0
	for i := range batch {
		switch batch[i].Kind {
		case event.Persist, event.Drop:
		case event.Keep, event.Fetch:
			if batch[i].Kind == event.Keep {
				keeps++
			}
			if bytes += blockBytes(&batch[i]) + int(batch[i].Loc.Size); bytes >= CompletedBytesMax || keeps == turnKeepsMax {
				return i + 1
			}
		default:
			return i + 1
		}
	}
	return len(batch)
}

// prepareLog is the idle work of the log.
func (h *Host) prepareLog() (more bool) {
	var err error
	h.watched(event.LogQueue, func() { more, err = h.node.Storage().IdleLog() })
	if err != nil {
		h.options.Log.Warn("The log could not be prepared for later appends: " + err.Error())
		return false
	}
	return more
}

// submitter adapts Host to node.Worker.
type submitter Host

// Submit hands operations to the workers.
func (s *submitter) Submit(ops []event.Op) {
	s.unfinished.begin(len(ops))
	for i := range ops {
		switch {
		case ops[i].Kind.Log():
			s.log.submit(ops[i])
		case ops[i].Kind == event.Unpack:
			s.unpack.submit(ops[i])
			s.unpack.wake() // it never runs inline, so callers need not drive it
		default:
			s.store.submit(&ops[i])
		}
	}
	s.store.wakeSubmitted()
}
