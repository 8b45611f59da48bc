package delivery

import "weir/model/consumer"

// A reader that acknowledges only whole batches ignores the repeats, so they keep their places in the window (pace.go). A window of two
// batches has room for one repetition. After a second failure within the batch, the end of the batch would no longer fit, and the reader
// would wait for it while the leader waits for an ack.
//
// So a reader that has answered nothing since the previous failure gets the room that its pending messages leave once more, up to half a
// window. That may overdraw the window. A reader that hangs looks the same, and its client may drop what exceeds the window. But such a
// reader resumes with its oldest delivery, before any that follows the gap. So the next answer after an overdraft starts one more
// repetition, which gets no overdraft.

// overdraft is the room that a reader has beyond the window, from a failure until its next answer. The zero value gives none.
type overdraft struct {
	// places is at most half a window, rounded up.
	places int
	// answered is the value of consumer.State.ReaderAt at the failure, and fits the last consumer sequence that needs none of the places.
	answered, fits uint64
}

// grantOverdraft returns the overdraft of a reader that is at a position when a failure happens.
func (c *activeConsumer) grantOverdraft(state *consumer.State, at readerPosition) overdraft {
	delivered := int64(state.Delivered().Consumer)
	places := delivered - at.past - max(int64(state.NumAckPending()), c.window()/2)
	if c.push == nil || places <= 0 {
		return overdraft{}
	}
	if state.PendingDeliveries() < uint64(delivered-at.answered) {
		return overdraft{} // it holds repeats of messages that it has acknowledged, so it is slow, and its acks will make room
	}
	return overdraft{places: int(places), answered: uint64(at.answered), fits: uint64(at.past + c.window() + 1)}
}

// overdrawn reports whether deliveries beyond the window have been made or proposed.
func (c *activeConsumer) overdrawn(state *consumer.State) bool {
	o := &c.repetition.overdraft
	return o.places > 0 && state.Delivered().Consumer+uint64(c.promised()) > o.fits
}

// settleOverdraft ends the overdraft if the reader has answered, and begins a repetition if its client may have dropped deliveries.
func (c *activeConsumer) settleOverdraft(state *consumer.State) {
	if o := &c.repetition.overdraft; o.places == 0 || o.answered == state.ReaderAt() {
		return
	}
	if c.overdrawn(state) {
		c.beginRepetition(state)
		c.out.recallAll()
	}
	c.repetition.overdraft = overdraft{}
}
