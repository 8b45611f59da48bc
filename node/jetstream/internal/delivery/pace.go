package delivery

import "weir/model/consumer"

// Only max_ack_pending limits what a push subscriber holds, and the repeats after a failure (repeat.go) do not count against it. On top of a
// full window they could overflow the client's buffer, which loses messages. Or they could delay each later message beyond its ack wait, so
// that all of those come twice.
//
// So until the reader is past the repeats, the window counts deliveries instead of messages. An ack or a NAK names its delivery, and so
// frees the places of all earlier ones. Places also become free with time, because the reader may have lost deliveries, or may ignore
// repeats. That happens at the rate of one window for each ack wait, which a reader must exceed anyway to avoid redeliveries.

// readerPosition says how far a reader had got at one time, in consumer sequences.
type readerPosition struct {
	// answered is the value of consumer.State.ReaderAt, which it has had since that time.
	answered uint64
	since    int64
	// past is at least answered. The reader is taken to hold no delivery up to there.
	past uint64
}

// Deliveries that have timed out can be many windows, so the reader is taken to be at most this many windows behind. No message is then held
// back for longer than an ack wait.
const (
	windowsBehindAtFailure = 1
	// The second window is for the places that time has freed during a slow message. If an ack erased those, they would add up.
	windowsBehindAtAck = 2
)

// locateReader updates the reader's position. It never moves back, so a reader holds nothing after a reset of the consumer.
func (c *activeConsumer) locateReader(state *consumer.State, windowsBehindMax uint64) {
	r := &c.repetition.reader
	delivered := state.Delivered().Consumer
	heldMax := min(windowsBehindMax*uint64(max(c.config.MaxAckPending, 0)), delivered)
	r.answered = state.ReaderAt()
	r.since = c.now
	r.past = max(r.past, r.answered, delivered-heldMax)
}

// needsPacing reports whether the reader of a push consumer may hold, or is yet to get, more deliveries than max_ack_pending counts.
func (c *activeConsumer) needsPacing(state *consumer.State) bool {
	// The client of a pull consumer limits its buffer by itself.
	windowed := c.push != nil && c.config.MaxAckPending > 0 && c.ackWait > 0
	return windowed && (state.NumQueued() > 0 || c.deliveriesHeld(state) > state.NumAckPending())
}

// deliveriesHeld returns how many deliveries a reader that keeps up may still have before it. After an ack or a NAK, it first
// updates the reader's position.
func (c *activeConsumer) deliveriesHeld(state *consumer.State) int {
	reader := &c.repetition.reader
	if state.ReaderAt() != reader.answered {
		c.locateReader(state, windowsBehindAtAck)
	}

	nanosEach := max(c.ackWait/int64(c.config.MaxAckPending), 1)
	finished := (c.now - reader.since) / nanosEach
	return int(max(int64(state.Delivered().Consumer-reader.past)-finished, 0))
}

// pacedRoom returns how many deliveries may be proposed in the phase repeatPacing. If none may, the consumer is pumped again.
func (c *activeConsumer) pacedRoom(state *consumer.State) int {
	// The one place beyond the window lets a reader that has lost everything show that at once, with its ack.
	room := c.config.MaxAckPending + 1 - c.deliveriesHeld(state) - c.promised()
	if room <= 0 {
		c.backOff() // the ack of a repeat changes no pending message, and so wakes nobody
	}
	return max(room, 0)
}
