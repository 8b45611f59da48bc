//go:build unix

package bench

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// bulkWorks read many bytes from a stream.
var bulkWorks = []work{
	{name: "consume-4k", about: "pull consumer with a backlog of 100 MB in messages of 4 KiB, each acked", drive: backlogOf(4 << 10).drive},
	{name: "consume-64k", about: "the same with messages of 64 KiB", drive: backlogOf(64 << 10).drive},
	{name: "object-get-16m", about: "get an object of 16 MB", drive: objectOf(16e6).drive},
	{name: "mirror-beside-writer", about: "asynchronous publish of 16 KiB, until a mirror has all; how far it lags at the end", drive: driveMirror},
}

const (
	// bulkBytes is the size of a backlog, in bytes for each of Options.Stored.
	bulkBytes = 100
	// mirroredBytes is the size of a message that is mirrored.
	mirroredBytes = 16 << 10
)

// bulkCount returns how many messages of a size a backlog has.
func (t *trial) bulkCount(size int) int { return max(bulkBytes*t.Stored/size, 1) }

// backlogOf is the size of the messages that one consumer after the other reads.
type backlogOf int

func (size backlogOf) drive(t *trial) (sample, error) {
	js, err := t.loaded(0)
	if err != nil {
		return nil, err
	}
	count := t.bulkCount(int(size))
	if err := publishCopies(js, count, randomBytes(int(size))); err != nil {
		return nil, err
	}

	return t.timed(t.work, func(until time.Time) (n int, err error) {
		for ; n == 0 || time.Now().Before(until); n += count {
			consumer, err := js.CreateConsumer(t.ctx, streamName, jetstream.ConsumerConfig{AckPolicy: jetstream.AckExplicitPolicy})
			if err != nil {
				return n, err
			}
			if err := consumeAll(t.ctx, consumer, count); err != nil {
				return n, err
			}
		}
		return n, nil
	})
}

// driveMirror publishes at full speed to a stream that has a mirror. The lag is the time from the last PubAck until the mirror is complete.
func driveMirror(t *trial) (sample, error) {
	const mirror = "MIRROR"
	js, err := t.loaded(1)
	if err != nil {
		return nil, err
	}
	if _, _, err := t.streamAs(jetstream.StreamConfig{Name: mirror, Mirror: &jetstream.StreamSource{Name: streamName}}); err != nil {
		return nil, err
	}
	if err := t.holds(js, mirror, 1); err != nil { // the mirror has found its origin
		return nil, err
	}

	count := t.bulkCount(mirroredBytes)
	var lag time.Duration
	s, err := t.once(t.work, func() (int, error) {
		if err := publishCopies(js, count, randomBytes(mirroredBytes)); err != nil {
			return 0, err
		}
		published := time.Now()
		err := t.holds(js, mirror, uint64(1+count))
		lag = time.Since(published)
		return count, err
	})
	return append(s, figure{work: "mirror-lag", unit: "ms", value: lag.Seconds() * 1e3}), err
}
