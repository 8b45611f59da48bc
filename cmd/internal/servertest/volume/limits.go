// Package volume emulates a cloud volume: a disk with a latency, and with limits on its bandwidth and its operations. It needs Linux and root.
//
// A volume is ext4 on a loop device, so a server uses the real page cache, direct writes and the journal of a real file system. The loop
// device reads and writes a single file of FUSE. A child process serves that file from a sparse image, and holds each answer back:
//
//	server -> ext4 -> loop device -> FUSE -> Serve -> image
//
// A cgroup could throttle the loop device without FUSE, but it cannot add latency, and in version 1 it lets buffered writes pass.
//
// The image and the file of FUSE lose their names as soon as they are open, and the loop device detaches itself when it is unmounted.
// The mount of ext4 is therefore all there is to clean up. If the parent dies, the child process unmounts it.
package volume

import (
	"fmt"
	"sync"
	"time"
)

// Limits describe a volume. They cover reads and writes together, and 0 means no limit.
type Limits struct {
	// Latency is the time that each operation takes. Operations overlap.
	Latency time.Duration
	// Bandwidth is in millions of bytes a second.
	Bandwidth int
	// IOPS is the number of operations a second. An operation has at most 256 KiB, so a larger request counts as several.
	IOPS int
}

const (
	operationBytes = 256 << 10
	// burst is the idle time whose unused bandwidth and operations a volume can make up for. Cloud volumes meter with token buckets too.
	// Without a bucket, a server that waits for each write could never reach the bandwidth.
	burst = 40 * time.Millisecond
)

// Check returns an error if a limit is negative.
func (l Limits) Check() error {
	if l.Latency < 0 || l.Bandwidth < 0 || l.IOPS < 0 {
		return fmt.Errorf("a volume cannot have a negative limit, but the latency is %v, the bandwidth %d and the IOPS %d", l.Latency, l.Bandwidth, l.IOPS)
	}
	return nil
}

// throttle decides when operations end. It is safe for concurrent use.
type throttle struct {
	limits Limits

	mu                sync.Mutex
	bytes, operations bucket
}

// admit returns when an operation ends that arrives now. The operation waits for both buckets, and then takes the latency. For example,
// at 125 MB a second and 2 ms, an operation of 250,000 bytes takes 2 ms if the bucket is full, and 4 ms if it has just been emptied.
func (t *throttle) admit(now time.Time, bytes int) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	queued := max(t.bytes.take(now, float64(bytes)/1e6, t.limits.Bandwidth), t.operations.take(now, 1, t.limits.IOPS))
	return now.Add(queued + t.limits.Latency)
}

// bucket is a token bucket that holds the tokens of one burst. The zero value is full.
type bucket struct {
	// spentUntil is the time until which the tokens have been taken. It is in the future while operations wait.
	spentUntil time.Time
}

// take returns how long the caller has to wait for its tokens. A rate of 0 means no limit.
func (b *bucket) take(now time.Time, tokens float64, perSecond int) time.Duration {
	if perSecond == 0 {
		return 0
	}
	if oldest := now.Add(-burst); b.spentUntil.Before(oldest) {
		b.spentUntil = oldest
	}
	b.spentUntil = b.spentUntil.Add(time.Duration(tokens / float64(perSecond) * float64(time.Second)))
	return max(b.spentUntil.Sub(now), 0)
}
