package host

import (
	"sync"
	"sync/atomic"
	"time"

	"weir/node/engine"
	"weir/node/event"
)

// The engine notices a stalled disk by completions that do not come. This file is for the disk calls that have none.

// slowCall is how long such a call may take before the engine is told of it, and monitoring goes on without its result.
const slowCall = 250 * time.Millisecond

// watched runs a disk call that yields no completion. The queue counts as stalled if it hangs.
func (h *Host) watched(queue event.DiskQueue, call func()) {
	returned := make(chan struct{})
	report := time.AfterFunc(slowCall, func() {
		h.View(func(e *engine.Engine, now event.Time) { e.DiskCallBegan(now, queue) })
		h.resident.wake()
		<-returned
		h.View(func(e *engine.Engine, now event.Time) { e.DiskCallEnded(now, queue) })
		h.resident.wake()
	})

	call()
	report.Stop()
	close(returned)
}

// progressInterval is the least time between two reports of storeProgress.
const progressInterval = 500 * time.Millisecond

// storeProgress tells the engine that disk calls of the store return, so that it does not take much work for a stall.
type storeProgress struct {
	host       atomic.Pointer[Host]           // nil until there is an engine
	reportedAt [event.DiskQueues]atomic.Int64 // nanoseconds since the host's start
}

// Advance implements storage.Progress.
func (p *storeProgress) Advance(queue event.DiskQueue) {
	h := p.host.Load()
	if h == nil {
		return
	}
	uptime := time.Since(h.started)
	if uptime-time.Duration(p.reportedAt[queue].Load()) < progressInterval {
		return
	}

	p.reportedAt[queue].Store(int64(uptime))
	go func() {
		h.View(func(e *engine.Engine, now event.Time) {
			e.DiskCallBegan(now, queue)
			e.DiskCallEnded(now, queue)
		})
		h.resident.wake()
	}()
}

// directoryCheck lets monitoring requests share a look at the data directory, so that a hung disk holds one thread and none of them.
type directoryCheck struct {
	mu       sync.Mutex
	done     chan struct{} // closed at the end of the check under way; nil without one
	deadline time.Time     // until when that check is waited for
	err      error         // of the last one that ended
}

// checkDirectory is Storage.CheckDirectory, but returns the previous result if the disk does not answer in time.
func (h *Host) checkDirectory() error {
	c := &h.directory
	c.mu.Lock()
	if c.done == nil {
		c.done, c.deadline = make(chan struct{}), time.Now().Add(slowCall)
		go h.watched(event.ReadQueue, func() { c.finish(h.node.Storage().CheckDirectory()) })
	}
	done, deadline := c.done, c.deadline
	c.mu.Unlock()

	select {
	case <-done:
	case <-time.After(time.Until(deadline)):
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func (c *directoryCheck) finish(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.done)
	c.done, c.err = nil, err
}
