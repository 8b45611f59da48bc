package consumer

import (
	"time"

	"weir/model/jsapi"
)

// Tally counts messages that have ended in one way.
type Tally struct {
	Messages uint64
	// Last is the log time of the latest one.
	Last int64
}

// Add counts messages at a log time.
func (t *Tally) Add(messages uint64, now int64) {
	if messages > 0 {
		t.Messages += messages
		t.Last = now
	}
}

// Outcomes tells monitoring of the messages that a consumer has not got acknowledged. It is not replicated: the counts begin when this
// replica is loaded, and leave out some evictions by large atomic batches. Times are those of the log.
type Outcomes struct {
	// Missed were evicted before their delivery.
	Missed Tally
	// GivenUp reached max_deliver and have no dead letter, or were terminated and the stream has refused their dead letter.
	GivenUp Tally
	// Unacked were evicted after their delivery. Their workers may still finish them, so each late ack takes one off. SilentSince is the time
	// from which no worker has answered for any of them.
	Unacked     Tally
	SilentSince int64
	// FailingSince is the first timeout or NAK since the last sign of progress, or 0.
	FailingSince int64
	// Resumed is the end of the latest pause, or 0.
	Resumed int64

	// firstNew is the first sequence that was published after the consumer began.
	firstNew uint64
	// lastUnacked is no lower than any sequence in Unacked.
	lastUnacked uint64
}

// unackedGap is the time without an eviction after which Outcomes.Unacked starts anew, so that late acks can bring it to zero again.
const unackedGap = time.Minute

// Outcomes returns the consumer's counts.
func (s *State) Outcomes() Outcomes { return s.outcomes }

// firstMissable returns the sequence from which an eviction is a loss. A consumer that starts at the oldest message of a full stream always
// misses a few, but each message of a queue is there to be processed.
func (o *Outcomes) firstMissable(b *Batch) uint64 {
	if b.Queue {
		return 0
	}
	return o.firstNew
}

func (o *Outcomes) evictedUndelivered(b *Batch, messages uint64) {
	o.Missed.Add(messages, b.Time)
	b.Tallied += messages
}

// evictedPending counts messages whose sequences are at most last.
func (o *Outcomes) evictedPending(b *Batch, messages, last uint64) {
	if messages == 0 {
		return
	}
	if o.Unacked.Messages == 0 || time.Duration(b.Time-o.Unacked.Last) >= unackedGap {
		o.Unacked, o.SilentSince, o.lastUnacked = Tally{}, b.Time, 0
	}

	o.Unacked.Add(messages, b.Time)
	o.lastUnacked = max(o.lastUnacked, last)
	b.Tallied += messages
}

// failed notes that a delivery has ended without an ack.
func (o *Outcomes) failed(b *Batch, e *entry) {
	// One NAK with a delay is how applications postpone a job.
	postponed := e.phase == delayed && e.deliveries == 1
	if o.FailingSince == 0 && e.deliveries > 0 && !postponed {
		o.FailingSince = b.Time
	}
}

// noteProgress notes that a worker has answered for a message, and reports whether that may be one of Outcomes.Unacked.
func (s *State) noteProgress(b *Batch, seq uint64) (evicted bool) {
	o := &s.outcomes
	o.FailingSince = 0

	evicted = o.Unacked.Messages > 0 && seq <= o.lastUnacked && s.pending.find(seq) == nil
	if evicted {
		o.SilentSince = b.Time
	}
	return evicted
}

// noteAck must be called before the ack is applied.
func (s *State) noteAck(b *Batch, seq uint64) {
	o := &s.outcomes
	if s.noteProgress(b, seq) {
		o.Unacked.Messages--
	}
	if cumulative := s.policy.ack != jsapi.AckExplicit; cumulative && seq >= o.lastUnacked {
		o.Unacked.Messages = 0
	}
}
