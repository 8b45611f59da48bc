package host

import "weir/node/event"

// A request waits for the steps of all goroutines that are ahead of it in the queue for the engine's lock, and so do the log and the routes.
// Two kinds of steps are long: that of the timer, which continues leftover work, and that of a reader with a large batch. Each kind has only
// one place in the queue.

// timerFired runs the step that the node has asked for, unless an earlier call is still waiting for the lock. That call has yet to read the
// clock, so it serves both.
func (h *Host) timerFired() {
	if !h.timerWaits.CompareAndSwap(false, true) {
		return
	}

	h.mu.Lock()
	h.timerWaits.Store(false)
	h.wakeAt = 0 // the timer must be armed again, even for the same time
	h.stepLocked(0, event.Input{Kind: event.Woke})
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

// lockForBatch locks mu for a reader that has n operations or packets.
func (h *Host) lockForBatch(n int) {
	// While accounts compete, takeTurn cuts large batches, and one account must not wait behind all readers of another.
	if n > sharedOpsMax && !h.turns.contested.Load() {
		h.largeBatch.Lock()
		defer h.largeBatch.Unlock()
	}
	h.mu.Lock()
}
