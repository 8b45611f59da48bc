package host

import (
	"sync"
	"sync/atomic"
	"time"
)

var processStart = time.Now()

// uptime reads only the monotonic clock, where time.Now reads two.
func uptime() time.Duration { return time.Since(processStart) }

// busyTime sums the time that a part of the server has worked. It is safe for concurrent use.
type busyTime struct{ nanos atomic.Int64 }

// addSince adds the time since an uptime.
func (b *busyTime) addSince(begin time.Duration) { b.nanos.Add(int64(uptime() - begin)) }

// timedLock is a sync.RWMutex that sums the time for which it is held exclusively.
type timedLock struct {
	sync.RWMutex
	lockedAt time.Duration
	held     busyTime
}

func (l *timedLock) Lock() {
	l.RWMutex.Lock()
	l.lockedAt = uptime()
}

func (l *timedLock) TryLock() bool {
	locked := l.RWMutex.TryLock()
	if locked {
		l.lockedAt = uptime()
	}
	return locked
}

func (l *timedLock) Unlock() {
	l.held.addSince(l.lockedAt)
	l.RWMutex.Unlock()
}

// busyTime returns the sum to which the worker's time counts.
func (w *worker) busyTime() *busyTime {
	if w == &w.host.log {
		return &w.host.logBusy
	}
	return &w.host.storeBusy
}
