package host

import (
	"runtime"
	"sync"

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

var queuedInputs = sync.Pool{New: func() any { return new(queuedInput) }}

// newQueued returns an entry for one input. The caller must recycle it.
func newQueued(in event.Input) *queuedInput {
	q := queuedInputs.Get().(*queuedInput)
	q.single[0] = in
	q.inputs = q.single[:]
	return q
}

func (q *queuedInput) recycle() {
	*q = queuedInput{}
	queuedInputs.Put(q)
}

// lockIfIdle locks mu if nobody holds it and no input waits.
func (h *Host) lockIfIdle() bool { return !h.queue.served.Load() && h.mu.TryLock() }

// stepQueued queues an input, and returns when it has been stepped. mu is not held.
//
// The first goroutine that finds the engine busy runs the next step itself, because one step often empties the queue. last reports that it
// has. As after advance, the caller must then flush the connections and drive the log.
func (h *Host) stepQueued(q *queuedInput) (unflushed touched, last bool) {
	q.stepped.Add(1)
	if h.queue.push(q) {
		if unflushed, last = h.stepNext(); !last {
			go h.reside()
		}
	}
	q.stepped.Wait()
	return unflushed, last
}

// reside runs steps until the queue is empty. The caller has the duty to serve the queue.
func (h *Host) reside() {
	alone := processors() == 1
	for {
		if unflushed, last := h.stepNext(); last {
			h.log.drive()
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
func (h *Host) stepNext() (unflushed touched, last bool) {
	h.mu.Lock()
	h.taken = h.queue.takeStep(h.taken[:0], h.turns.contested.Load())
	for _, q := range h.taken {
		if h.admit(q) {
			h.admitted = append(h.admitted, q.inputs...)
		}
	}

	var peers []*tcp.PeerConn
	if len(h.admitted) > 0 {
		unflushed, peers = h.stepAll(h.admitted)
		clear(h.admitted)
		h.admitted = h.admitted[:0]
	}
	h.mu.Unlock()

	for _, q := range h.taken {
		if q.lane == timerLane {
			q.recycle() // nobody waits for it
		} else {
			q.stepped.Done()
		}
	}
	clear(h.taken)

	if h.queue.resign() {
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
func (h *Host) admit(q *queuedInput) bool {
	in := &q.inputs[0]
	switch {
	case in.Kind == event.Done:
		return true // even a sealed node accepts completions
	case q.lane == timerLane:
		h.timerWaits.Store(false)
		h.wakeAt = 0 // the timer must be armed again, even for the same time
	case q.lane != serverLane:
		return h.admitClient(q)
	case !q.admit(in):
		return false
	}
	return h.phase() != step.Sealed
}

// admitClient is admit for the operations or packets of a client. It takes none while the client's account has to rest.
func (h *Host) admitClient(q *queuedInput) bool {
	in := &q.inputs[0]
	if h.phase().Draining() {
		q.taken = operationsOf(in)
		return false
	}
	q.taken = h.turnAtOnce(in)
	keepFirst(in, q.taken)
	return q.taken > 0
}

// passClient passes operations or packets of the client on conn to the node, and returns how many. A throttled account gets only a few at a
// time.
func (h *Host) passClient(conn *connection, in event.Input) int {
	h.mesh.AwaitClosed()
	if !h.lockIfIdle() {
		if taken := h.queueClient(conn, in); taken > 0 {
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
func (h *Host) queueClient(conn *connection, in event.Input) int {
	q := newQueued(in)
	defer q.recycle()
	q.mqttClient = conn.mqttClient
	q.classify(h.turns.contested.Load())

	conn.queued.Lock()
	unflushed, last := h.stepQueued(q)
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
func (h *Host) passFrames(in *event.Input, admit func(*event.Input) bool) {
	if h.lockIfIdle() {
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
	if unflushed, last := h.stepQueued(q); last {
		unflushed.flush()
		h.log.offer(readerOf(in), InlinePeerBytesMax)
	}
}

// passCompletions passes the completions of a worker to the node. The caller flushes the returned connections and drives the log.
func (h *Host) passCompletions(inputs []event.Input) touched {
	if h.lockIfIdle() {
		return h.advance(inputs...)
	}

	q := newQueued(event.Input{})
	defer q.recycle()
	q.lane, q.inputs = serverLane, inputs
	unflushed, _ := h.stepQueued(q)
	return unflushed
}

// queueTimer queues the step that the node has asked for, unless it is queued already: that step has yet to read the clock, so it serves
// both. queueTimer reports whether the caller has to serve the queue.
func (h *Host) queueTimer() (serves bool) {
	if !h.timerWaits.CompareAndSwap(false, true) {
		return false
	}
	q := newQueued(event.Input{Kind: event.Woke})
	q.lane = timerLane
	return h.queue.push(q)
}

func (h *Host) timerFired() {
	if h.queueTimer() {
		h.reside()
	}
}

// wake makes a step that has no input of its own, for example before monitoring looks at the engine.
func (h *Host) wake() {
	h.mu.Lock()
	in := event.Input{Kind: event.Woke}
	if h.timerWaits.Load() {
		in.Kind = event.Flushed // without a connection this changes nothing, and leaves leftover work to the timer
	}
	h.stepLocked(0, in)
}

// operationsOf returns the number of operations or packets in the input of a client.
func operationsOf(in *event.Input) int { return len(in.Ops) + len(in.Packets) }

// keepFirst cuts the input of a client to n operations or packets.
func keepFirst(in *event.Input, n int) {
	if in.Kind == event.Packets {
		in.Packets = in.Packets[:n]
	} else {
		in.Ops = in.Ops[:n]
	}
}
