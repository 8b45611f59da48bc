package leafqueue

import "time"

// Two servers may both believe that they should hold one queue, for example if two sites run on copies of one disk.
// Each would take the queue back as soon as the other has taken it, and the Raft log would fill with takeovers. So a
// server that loses a queue waits before it tries again: 50 ms at first, then 100 ms, 200 ms and so on, up to five
// seconds.

const (
	backoffMin = 50 * time.Millisecond
	backoffMax = 5 * time.Second
)

// backoff is the wait between the loss of a queue and the next attempt to take it. The zero value does not wait.
type backoff struct {
	// wait is the length of the latest wait, and retryAt the monotonic time at which it ends.
	wait    time.Duration
	retryAt int64
}

// begin starts the wait after a loss. It is twice as long as the last one, unless that one has been over for a while.
func (b *backoff) begin(now int64) {
	if wasStable := time.Duration(now-b.retryAt) > backoffMax; wasStable {
		b.wait = 0
	}
	b.wait = min(max(2*b.wait, backoffMin), backoffMax)
	b.retryAt = now + int64(b.wait)
}

// remaining returns how long the wait still lasts. The result is not positive if the wait is over.
func (b *backoff) remaining(now int64) time.Duration { return time.Duration(b.retryAt - now) }

// isAtMax reports whether losses have followed each other for so long that the wait has stopped growing.
func (b *backoff) isAtMax() bool { return b.wait == backoffMax }
