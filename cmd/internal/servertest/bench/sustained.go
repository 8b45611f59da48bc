//go:build unix

package bench

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/disk/osfs"
)

// sustainedWorks publish for long enough to meet the work that a server or the kernel puts off, such as checkpoints and writeback.
var sustainedWorks = []work{large4K.sustainedWork(), large64K.sustainedWork()}

const (
	sustainedSpans = 30
	// freePerSustained divides the free disk space to give what all replicas of the stream may fill together.
	freePerSustained = 4
)

func (l largeWork) sustainedWork() work {
	return work{
		name: "sustained-" + l.size, drive: l.driveSustained, once: true,
		about: fmt.Sprintf("%s for %d times --span; the longest pause between PubAcks, bytes written", l.publishRow(), sustainedSpans),
	}
}

func (l largeWork) driveSustained(t *trial) (sample, error) {
	// A fast server could fill a small disk in this time. On a file system that reports no size, the stream gets no limit.
	dir := t.nodes[0].DataDir()
	free, err := osfs.FreeBytes(dir)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, fmt.Errorf("find the free space of %s: %w", dir, err)
	}
	if err := t.streamWith(jetstream.StreamConfig{MaxBytes: free / freePerSustained / int64(t.Replicas)}); err != nil {
		return nil, err
	}

	var pauses pauseMeter
	onAck := jetstream.WithPublishAsyncAckHandler(func(jetstream.JetStream, *nats.Msg, *jetstream.PubAck) { pauses.mark() })
	windows, err := t.windows(largeClients, l.inFlight, randomBytes(l.bytes), onAck)
	if err != nil {
		return nil, err
	}

	var longest time.Duration
	s, err := t.once(t.work, func() (int, error) {
		pauses.mark()
		n, err := publishWindows(windows, []string{subject}, time.Now().Add(sustainedSpans*t.Span))
		longest = pauses.mark()
		return n, err
	})
	if err != nil {
		return nil, err
	}
	return append(s,
		figure{work: t.work + "-longest-pause", unit: "ms", value: longest.Seconds() * 1e3},
		figure{work: "written-per-byte-" + t.work, unit: "B/B", value: writtenPerByte(s, l.bytes)}), nil
}

// pauseMeter finds the longest time between two events. It is safe for concurrent use.
type pauseMeter struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

// mark records an event, and returns the longest pause so far.
func (p *pauseMeter) mark() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	if !p.last.IsZero() {
		p.longest = max(p.longest, now.Sub(p.last))
	}
	p.last = now
	return p.longest
}
