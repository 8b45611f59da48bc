package host

import (
	"runtime"
	"sync/atomic"

	"weir/node/event"
	"weir/node/internal/step"
	"weir/transport/tcp"
)

// An idle engine is stepped by the goroutine that has an input, which costs no thread switch. While the engine is busy, one goroutine runs
// the steps, and readers, workers and the timer queue their inputs (inputqueue.go). The engine then stays in the caches of one processor, and
// does not rest while its lock changes hands. That goroutine, the resident, leaves the writes to sockets to others, and ends as soon as the
// queue is empty.
//
// Rare inputs, such as a new connection, and those who only look at the engine take the lock themselves, between two steps of the resident.
// They never wait for the queue, so the resident may call them.

// resident passes the frequent inputs to the node, at once or through the queue. Its methods may be called from any goroutine. In their
// comments, mu is Host.mu, which the caller must not hold unless the method says so. These invariants hold:
//
//   - While the queue is not empty, exactly one goroutine has the duty to serve it. Only that goroutine calls stepNext.
//   - No input passes the queue: lockIfIdle fails as long as a goroutine has that duty.
//   - Each queued input leaves the queue in exactly one call of stepNext, which releases its owner after the step and without mu.
//   - The queue has at most one step of the timer.
//   - The output of each step is flushed without mu, by the goroutine to which stepNext has returned it, or else by a new one.
type resident struct {
	host  *Host
	queue inputQueue
	// timerWaits is set from the moment in which the timer's step is queued until that step begins.
	timerWaits atomic.Bool

	// Scratch space of the goroutine that serves the queue. It refers to no input between two calls of stepNext.
	taken    []*queuedInput
	admitted []event.Input
}

// lockIfIdle locks mu if nobody holds it and no input waits.
func (r *resident) lockIfIdle() bool { return !r.queue.served.Load() && r.host.mu.TryLock() }

// stepQueued queues an input, and returns when it has been stepped.
//
// The first goroutine that finds the engine busy runs the next step itself, because one step often empties the queue. last reports that it
// has. As after advance, the caller must then flush the connections and drive the log.
func (r *resident) stepQueued(q *queuedInput) (unflushed touched, last bool) {
	q.stepped.Add(1)
	if r.queue.push(q) {
		if unflushed, last = r.stepNext(); !last {
			go r.run()
		}
	}
	q.stepped.Wait()
	return unflushed, last
}

// run runs steps until the queue is empty. The caller has the duty to serve the queue.
func (r *resident) run() {
	alone := processors() == 1
	for {
		if unflushed, last := r.stepNext(); last {
			r.host.log.drive()
			unflushed.flush()
			return
		}
		if alone {
			runtime.Gosched() // no other processor can write the output of that step, or begin its append
		}
	}
}

// stepNext runs the next step of the queue. If that was the last one, the duty to serve the queue has ended, and the caller must flush the
// connections and drive the log.
func (r *resident) stepNext() (unflushed touched, last bool) {
	h := r.host
	h.mu.Lock()
	r.taken = r.queue.takeStep(r.taken[:0], h.turns.contested.Load())
	for _, q := range r.taken {
		if r.admit(q) {
			r.admitted = append(r.admitted, q.inputs...)
		}
	}

	var peers []*tcp.PeerConn
	if len(r.admitted) > 0 {
		unflushed, peers = h.stepAll(r.admitted)
		clear(r.admitted)
		r.admitted = r.admitted[:0]
	}
	h.mu.Unlock()

	for _, q := range r.taken {
		if q.lane == timerLane {
			q.recycle() // nobody waits for it
		} else {
			q.stepped.Done()
		}
	}
	clear(r.taken)

	if r.queue.resign() {
		tcp.FlushAll(peers)
		return unflushed, true
	}
	h.log.drive()
	if len(peers)+len(unflushed) > 0 {
		go func(unflushed touched) {
			tcp.FlushAll(peers)
			unflushed.flush()
		}(unflushed)
	}
	return nil, false
}

// admit prepares a queued input for its step, and reports whether the engine is to get it. mu is held.
func (r *resident) admit(q *queuedInput) bool {
	in := &q.inputs[0]
	switch {
	case in.Kind == event.Done:
		return true // even a sealed node accepts completions
	case q.lane == timerLane:
		r.timerWaits.Store(false)
		r.host.wakeAt = 0 // the timer must be armed again, even for the same time
	case q.lane != serverLane:
		return r.admitClient(q)
	case !q.admit(in):
		return false
	}
	return r.host.phase() != step.Sealed
}

// admitClient is admit for the operations or packets of a client. It takes none while the client's account has to rest.
func (r *resident) admitClient(q *queuedInput) bool {
	in := &q.inputs[0]
	if r.host.phase().Draining() {
		q.taken = operationsOf(in)
		return false
	}
	q.taken = r.host.turnAtOnce(in)
	keepFirst(in, q.taken)
	return q.taken > 0
}

// passClient passes operations or packets of the client on conn to the node, and returns how many. A throttled account gets only a few at a
// time.
func (r *resident) passClient(conn *connection, in event.Input) int {
	h := r.host
	h.mesh.AwaitClosed()
	if !r.lockIfIdle() {
		if taken := r.queueClient(conn, in); taken > 0 {
			return taken
		}
		h.mu.Lock() // the reader waits for the turn of its account, and the queue moves on
	}

	n := h.takeTurn(&in)
	keepFirst(&in, n)
	if h.phase().Draining() {
		h.mu.Unlock() // the server is shutting down
	} else {
		h.stepLocked(inlineBytesFor(n), in)
	}
	return n
}

// queueClient is passClient for a busy engine. It returns 0 if the client's account has to rest first.
func (r *resident) queueClient(conn *connection, in event.Input) int {
	h := r.host
	q := newQueued(in)
	defer q.recycle()
	q.mqttClient = conn.mqttClient
	q.classify(h.turns.contested.Load())

	conn.queued.Lock()
	unflushed, last := r.stepQueued(q)
	conn.queued.Unlock()
	conn.Flush() // another goroutine would write to one socket after the other
	unflushed.flush()
	switch {
	case last && q.taken > 0:
		h.log.offer(readerOf(&in), inlineBytesFor(q.taken))
	case last:
		h.log.drive()
	}
	return q.taken
}

// passFrames passes the frames of a route to the node, if admit returns true under the lock.
func (r *resident) passFrames(in *event.Input, admit func(*event.Input) bool) {
	h := r.host
	if r.lockIfIdle() {
		if admit(in) {
			h.stepLocked(InlinePeerBytesMax, *in)
		} else {
			h.mu.Unlock()
		}
		return
	}

	q := newQueued(*in)
	defer q.recycle()
	q.lane, q.admit = serverLane, admit
	if unflushed, last := r.stepQueued(q); last {
		unflushed.flush()
		h.log.offer(readerOf(in), InlinePeerBytesMax)
	}
}

// passCompletions passes the completions of a worker to the node. The caller flushes the returned connections and drives the log.
func (r *resident) passCompletions(inputs []event.Input) touched {
	if r.lockIfIdle() {
		return r.host.advance(inputs...)
	}

	q := newQueued(event.Input{})
	defer q.recycle()
	q.lane, q.inputs = serverLane, inputs
	unflushed, _ := r.stepQueued(q)
	return unflushed
}

// queueTimer queues the step that the node has asked for, unless it is queued already: that step has yet to read the clock, so it serves
// both. queueTimer reports whether the caller has to serve the queue. mu may be held.
func (r *resident) queueTimer() (serves bool) {
	if !r.timerWaits.CompareAndSwap(false, true) {
		return false
	}
	q := newQueued(event.Input{Kind: event.Woke})
	q.lane = timerLane
	return r.queue.push(q)
}

// timerFired is the callback of Host.timer.
func (r *resident) timerFired() {
	if r.queueTimer() {
		r.run()
	}
}

// wake makes a step that has no input of its own, for example before monitoring looks at the engine.
func (r *resident) wake() {
	r.host.mu.Lock()
	in := event.Input{Kind: event.Woke}
	if r.timerWaits.Load() {
		in.Kind = event.Flushed // without a connection this changes nothing, and leaves leftover work to the timer
	}
	r.host.stepLocked(0, in)
}
