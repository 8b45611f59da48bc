package imports

import "time"

// fencePatience is how long a Fence holds at most. It covers the election of a leader.
const fencePatience = 2 * time.Second

// Fence lets the sender of imported messages wait until the account has committed them. It stands behind the messages that its Queue had been
// given when the fence was made. An account that cannot commit must not slow down the senders of other accounts. So once any fence has run
// out of patience, none holds until the account has caught up.
type Fence struct {
	queue *Queue
	// drained is the Queue.drained at which all those messages have been submitted. op is then an operation behind them, and 0 before.
	drained, op uint64
	// deadline is a monotonic time.
	deadline int64
}

// NewFence returns a fence behind all messages that the queue has been given so far.
func (q *Queue) NewFence() Fence {
	f := Fence{queue: q, drained: q.drained + uint64(q.bytes), deadline: q.server.Step.Mono + int64(fencePatience)}
	if len(q.waiting) == 0 {
		f.op = q.barrier
	}
	return f
}

// IsPending reports whether the sender should go on waiting.
func (f *Fence) IsPending() bool {
	q := f.queue
	if allSubmitted := q.drained >= f.drained; allSubmitted {
		if f.op == 0 {
			f.op = q.barrier
		}
		if f.op <= q.gateway.Ops.LastConfirmed() {
			return false
		}
	}
	q.isOverdue = q.isOverdue || q.server.Step.Mono >= f.deadline
	return !q.isOverdue
}
