package fairshare

import "cmp"

// The bounds of what one account may have waiting in one line.
const (
	// WaitingMax bounds the pieces of work, unless the operator has set another capacity. It is what the two request queues of nats-server
	// hold together: after a network failure all clients ask for their consumers at once.
	WaitingMax = 20_000
	// BytesMax bounds the memory that they hold, in bytes. One piece may hold more when no other waits.
	BytesMax = 32 << 20
)

// line is the work that waits for one account, in order of arrival. A Queue has one for turns, a Gate one for places.
type line struct {
	waiting []work
	bytes   int // held by what waits
}

// work is a deferred function and the memory that it retains.
type work struct {
	do    func()
	bytes int
}

func (l *line) empty() bool { return len(l.waiting) == 0 }

// push adds work at the end. It returns false, and drops the work, if the line is full. A capacity of 0 means WaitingMax.
func (l *line) push(capacity, bytes int, do func()) bool {
	if len(l.waiting) >= cmp.Or(capacity, WaitingMax) || !l.empty() && l.bytes+bytes > BytesMax {
		return false
	}
	l.waiting = append(l.waiting, work{do, bytes})
	l.bytes += bytes
	return true
}

// pop removes and returns the oldest work.
func (l *line) pop() func() {
	next := l.waiting[0]
	l.waiting[0] = work{}
	l.waiting = l.waiting[1:]
	l.bytes -= next.bytes
	if l.empty() {
		l.waiting = nil // frees the array that a burst has grown
	}
	return next.do
}
