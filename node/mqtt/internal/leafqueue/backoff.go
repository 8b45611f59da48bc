package leafqueue

import "time"

// Only one connection at a time may send from the queue of MQTT messages for a remote site, and the newest claim wins.
// Two servers may both believe that the queue is theirs, for example if two sites run on copies of one disk.
// Each would take the queue back as soon as the other has taken it, and the Raft log would fill with takeovers. So a
// server that loses a queue waits before it tries again: 50 ms at first, then 100 ms, 200 ms and so on, up to five
// seconds.

const (
	backoffMin = 50 * time.Millisecond
	backoffMax = 5 * time.Second
	// stableAfter is how long no loss must follow the end of a wait for the next wait to be backoffMin again.
	stableAfter = backoffMax
)

// backoff is the wait between the loss of a queue and the next attempt to take it. The zero value does not wait.
type backoff struct {
	// wait is the length of the latest wait, and retryAt the time at which it ends. All times are nanoseconds of the
	// monotonic clock.
	wait    time.Duration
	retryAt int64
}

// begin starts the wait after a loss. It is twice as long as the last one, unless the queue has been stable since.
func (b *backoff) begin(now int64) {
	if wasStable := time.Duration(now-b.retryAt) > stableAfter; wasStable {
		b.wait = 0
	}
	b.wait = min(max(2*b.wait, backoffMin), backoffMax)
	b.retryAt = now + int64(b.wait)
}

// remaining returns how long the wait still lasts. The result is not positive if the wait is over.
func (b *backoff) remaining(now int64) time.Duration { return time.Duration(b.retryAt - now) }

// isAtMax reports whether losses have followed each other for so long that the wait has stopped growing. A link then
// warns the operator.
func (b *backoff) isAtMax() bool { return b.wait == backoffMax }
