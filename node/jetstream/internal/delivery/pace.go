package delivery

import (
	"math"

	"weir/model/consumer"
)

// Only max_ack_pending limits what a push subscriber holds, and the repeats after a failure (repeat.go) do not count against it. On top of a
// full window they could overflow the client's buffer, which loses messages. Or they could delay each later message beyond its ack wait, so
// that all of those come twice.
//
// So until the reader is past the repeats, the window counts deliveries instead of messages. An ack or a NAK names its delivery, and so
// frees the places of all earlier ones. Places also become free with time, because the reader may have lost deliveries, or may ignore
// repeats. That happens at the rate of one window for each ack wait, which a reader must exceed anyway to avoid redeliveries.

// Deliveries that have timed out can be many windows, and so can those from before an update of the consumer. The reader is taken to be at
// most this many windows behind, so that no message is held back for longer than an ack wait.
const (
	windowsBehindAtFailure = 1
	// The second window is for the places that time has freed during a slow message. If an ack erased those, they would add up.
	windowsBehindMax = 2
)

// readerPosition says how far a reader has got, in consumer sequences.
type readerPosition struct {
	// answered is the value of consumer.State.ReaderAt at the latest update.
	answered int64
	// began is where the reader was taken to be at the failure.
	began int64
	// past is where it is taken to be at the time since. It holds no delivery up to there.
	past  int64
	since int64
}

// locateReader returns the reader's position at a failure.
func (c *activeConsumer) locateReader(state *consumer.State) readerPosition {
	answered, delivered := int64(state.ReaderAt()), int64(state.Delivered().Consumer)
	past := max(answered, delivered-windowsBehindAtFailure*c.window())
	return readerPosition{answered: answered, began: past, past: past, since: c.now}
}

// window returns max_ack_pending, or 0 if there is no limit. It caps the value, so that sums of windows cannot overflow.
func (c *activeConsumer) window() int64 {
	return int64(min(max(c.config.MaxAckPending, 0), math.MaxInt32-1))
}

// followReader updates the reader's position, and returns how many deliveries it may still have before it. The consumer must have a
// window.
func (c *activeConsumer) followReader(state *consumer.State) (held int) {
	r := &c.repetition.reader
	answered, delivered := int64(state.ReaderAt()), int64(state.Delivered().Consumer)
	if answered != r.answered {
		r.answered = answered
		r.past = max(r.began, answered)
		r.since = c.now
	}

	nanosEach := max(c.ackWait/c.window(), 1)
	finished := (c.now - r.since) / nanosEach
	r.since += finished * nanosEach
	r.past = max(r.past+finished, delivered-windowsBehindMax*c.window())
	return int(max(delivered-r.past, 0))
}

// needsPacing reports whether the reader of a push consumer may hold, or is yet to get, more deliveries than max_ack_pending counts.
func (c *activeConsumer) needsPacing(state *consumer.State) bool {
	// The client of a pull consumer limits its buffer by itself.
	windowed := c.push != nil && c.window() > 0 && c.ackWait > 0
	return windowed && (state.NumQueued() > 0 || c.followReader(state) > state.NumAckPending() || c.overdrawn(state))
}

// pacedRoom returns how many deliveries may be proposed in the phase repeatPacing. If none may, the consumer is pumped again.
func (c *activeConsumer) pacedRoom(state *consumer.State) int {
	// The one place beyond the window lets a reader that has lost everything show that at once, with its ack.
	room := int(c.window()) + 1 + c.repetition.overdraft.places - c.followReader(state) - c.promised()
	if room <= 0 {
		c.backOff() // the ack of a repeat changes no pending message, and so wakes nobody
	}
	return max(room, 0)
}
