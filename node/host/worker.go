package host

import (
	"sync"
	"time"

	"weir/node/event"
	"weir/node/monitor"
	"weir/node/storage"
)

// The engine runs under one lock, so a disk call inside it would stop the whole server. The engine therefore only emits storage operations.
// Workers execute them outside the lock, and pass each completion back to the engine as an event.Done.
//
// The log has a worker of its own, so that an append does not queue behind a checkpoint. This worker takes all queued appends as one batch,
// which Storage.Do writes and syncs together. Appends that arrive during a sync thus share the next one, and batches grow with the load
// (Raft thesis, section 10.2.2). The engine hears of an append only after its sync, unless Options.SyncInterval has switched that off.
//
// The path of an append is submitter.Submit, worker.run, worker.begin, worker.execute.

// IdleAfter is how long the log must be idle before the worker prepares space for later appends.
const IdleAfter = 50 * time.Millisecond

// worker executes storage operations, one batch at a time. The operations of one group keep their order. A batch runs on the worker's own
// goroutine, or on the goroutine that reads a connection (inline.go).
type worker struct {
	host *Host
	// idle, when not nil, is called while there is nothing to do, as long as it returns true.
	idle func() bool
	// chore is work that the method order requests, and that runs in the next gap between two batches. For the log, it is the periodic sync
	// of Options.SyncInterval.
	chore func()
	// readsFirst makes a batch consist of the queued reads and a few other operations (see turn), instead of the whole queue. A read then
	// never waits for a long backlog of writes, and reads cannot starve writes.
	readsFirst bool
	// do, when not nil, is called in place of Storage.Do.
	do func(ops []event.Op, done []event.Completion) []event.Completion

	mu        sync.Mutex
	queue     []event.Op
	taken     []event.Op // the running batch; its memory is reused for a later queue
	spare     []event.Op // memory for the next queue
	bytes     int        // size of the log entries in queue
	reads     bool       // queue holds a Fetch
	busy      bool       // a batch, the chore or idle work is running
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
	w.idleTimer = time.NewTimer(IdleAfter)
	w.idleArmed = true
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

// wake makes the worker's goroutine look at its queue. It never blocks.
func (w *worker) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default: // a wakeup is pending already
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
		n = 0
		if w.reads {
			n = storage.ReadsFirst(w.queue)
		}
		n += turn(w.queue[n:])
	}

	if n < len(w.queue) {
		// The batch shares its array with the rest of the queue. Its capacity is cut, so that reusing it cannot overwrite that rest.
		w.taken = w.queue[:n:n]
		w.queue = w.queue[n:]
	} else {
		// New operations go into the memory of an earlier batch, so that a busy worker allocates nothing.
		w.taken = w.queue
		w.queue = w.spare
		w.spare = nil
	}

	w.bytes = 0
	w.reads = false
	w.busy = true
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
		// The chore may wait for the disk, so it runs without mu. The worker is still busy, so no batch begins meanwhile.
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
	w.taken = nil
	w.busy = false

	// Nothing could begin while the worker was busy, so its goroutine may be asleep although it has something to do.
	mustWake := len(w.queue) > 0 || w.ordered || w.stopped
	w.mu.Unlock()
	if mustWake {
		w.wake()
	}
}

// run is the worker's goroutine. If it finds the worker busy, the reader of a connection is executing a batch inline.
func (w *worker) run() {
	defer w.done.Done()
	defer w.idleTimer.Stop()

	for {
		w.mu.Lock()
		if w.ordered && !w.busy {
			w.busy = true
			w.mu.Unlock()
			w.end() // runs the chore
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
		unflushed := w.execute(batch)

		// These connections have output, such as PubAcks, that is not written to their sockets yet.
		if len(unflushed) >= concurrentFlushMin && w.hasQueued() {
			// The disk should not stand idle during many socket writes. The engine has already fixed the order within each connection,
			// and the order between connections does not matter.
			go unflushed.flush()
		} else {
			unflushed.flush()
		}
		w.end()
	}
}

// concurrentFlushMin is the number of connections from which responses are flushed concurrently with the next append. A socket write takes
// about a tenth of a sync.
const concurrentFlushMin = 2

// runIdleWork runs one piece of idle work, unless a batch is running or queued. The end of that batch restarts the timer.
func (w *worker) runIdleWork() {
	w.mu.Lock()
	w.idleArmed = false
	if w.idle == nil || w.busy || len(w.queue) > 0 {
		w.mu.Unlock()
		return
	}
	if remaining := IdleAfter - time.Since(w.endedAt); remaining > 0 {
		// A batch has ended since the timer was set.
		w.arm(remaining)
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
// checkpoints behind them. For the log, it returns the connections that have output from the last step, and the caller flushes them.
func (w *worker) execute(batch []event.Op) (unflushed touched) {
	h := w.host
	isLog := w == &h.log
	if isLog {
		h.sysmon.use()
		// Appended messages stay in memory until their blocks are written. If those writes fall behind, the log waits for them.
		h.store.waitForRoom()
	}

	for len(batch) > 0 && !w.isStopping() {
		// The disk calls, including the sync of the log, run without the engine's lock.
		n := turn(batch)
		completions := w.perform(batch[:n])
		h.store.wrote(batch[:n])
		clear(batch[:n])
		batch = batch[n:]
		if len(completions) == 0 {
			// These kinds of operations report nothing, so the engine needs no step.
			h.unfinished.end(n)
			continue
		}

		// Step the engine with the completions. After an append, this is where entries are committed and PubAcks arise.
		inputs := w.inputs[:0]
		for i := range completions {
			inputs = append(inputs, event.Input{Kind: event.Done, Done: completions[i]})
		}
		conns := h.resident.passCompletions(inputs)
		h.unfinished.end(n)

		if isLog && len(batch) == 0 {
			unflushed = conns // the caller can overlap these socket writes with the next append
		} else {
			conns.flush()
			h.log.drive() // the step may have submitted an append
		}

		clear(completions)
		clear(inputs)
		if cap(completions) <= KeptMax && cap(inputs) <= KeptMax {
			w.completions = completions
			w.inputs = inputs
		}
	}
	return unflushed
}

// isStopping reports whether the worker is stopping.
func (w *worker) isStopping() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopped
}

// turnKeepsMax bounds the block writes (event.Keep) of one turn. However small, each may have to sync and close the files of another group.
const turnKeepsMax = 16

// turn returns how many operations at the front of a batch form one turn: they are executed together, and then reported to the engine.
func turn(batch []event.Op) int {
	var bytes, blockWrites int
	for i := range batch {
		switch batch[i].Kind {
		case event.Persist, event.Drop:
			// These never end a turn, so consecutive appends can share one sync.
		case event.Keep, event.Fetch:
			if batch[i].Kind == event.Keep {
				blockWrites++
			}
			bytes += blockBytes(&batch[i]) + int(batch[i].Loc.Size)
			if bytes >= CompletedBytesMax || blockWrites == turnKeepsMax {
				return i + 1
			}
		default:
			// Any other operation, such as a checkpoint, may take long, so its result does not wait for further ones.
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
			// The worker is not woken here, because the goroutine that runs this step may execute the append itself; see inline.go.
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
