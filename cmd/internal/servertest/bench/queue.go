//go:build unix

package bench

import (
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/archive/upload"
)

const (
	batchMessages = 500    // of one atomic batch
	queued        = 40_000 // messages that pass through the work queue
	pollBusy      = 5 * time.Millisecond
)

// streamAs makes the one stream of a work with further settings.
func (t *trial) streamAs(config jetstream.StreamConfig) (jetstream.JetStream, jetstream.Stream, error) {
	js, err := t.jetStream()
	if err != nil {
		return nil, nil, err
	}
	config.Storage, config.Replicas = jetstream.FileStorage, t.Replicas
	stream, err := js.CreateStream(t.ctx, config)
	if err != nil {
		return nil, nil, fmt.Errorf("make stream %s: %w", config.Name, err)
	}
	return js, stream, nil
}

// drivePublishBatch lets one client publish atomic batches, one after the other.
func drivePublishBatch(t *trial) (sample, error) {
	js, _, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}, AllowAtomicPublish: true})
	if err != nil {
		return nil, err
	}
	nc, batch := js.Conn(), 0
	return t.timed(publishBatch, func(until time.Time) (int, error) {
		n := 0
		for ; time.Now().Before(until); n += batchMessages {
			batch++
			for i := 1; i <= batchMessages; i++ {
				m := nats.NewMsg(subject)
				m.Data = payload
				m.Header.Set("Nats-Batch-Id", strconv.Itoa(batch))
				m.Header.Set("Nats-Batch-Sequence", strconv.Itoa(i))
				if i < batchMessages {
					if err := nc.PublishMsg(m); err != nil {
						return n, err
					}
					continue
				}
				m.Header.Set("Nats-Batch-Commit", "1")
				answer, err := nc.RequestMsgWithContext(t.ctx, m)
				if err != nil {
					return n, err
				}
				if err := upload.Decode(answer.Data, new(struct{})); err != nil {
					return n, fmt.Errorf("batch %d: %w", batch, err)
				}
			}
		}
		return n, nil
	})
}

// driveWorkQueue measures messages through a work queue, from publish until they are acknowledged and removed.
func driveWorkQueue(t *trial) (sample, error) {
	js, stream, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}, Retention: jetstream.WorkQueuePolicy})
	if err != nil {
		return nil, err
	}
	worker, err := stream.CreateConsumer(t.ctx, jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		return nil, err
	}
	publisher, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	return t.once(workQueue, func() (int, error) {
		published := make(chan error, 1)
		go func() { published <- publishMany(publisher, queued) }()
		messages, err := worker.Messages()
		if err != nil {
			return 0, err
		}
		defer messages.Stop()
		for n := range queued {
			m, err := messages.Next(jetstream.NextMaxWait(ackMax))
			if err != nil {
				return n, err
			}
			if err := m.Ack(); err != nil {
				return n, err
			}
		}
		if err := <-published; err != nil {
			return 0, err
		}
		return queued, t.holds(js, streamName, 0)
	})
}

// driveSourcing measures a stream that sources another one.
func driveSourcing(t *trial) (sample, error) {
	js, err := t.loaded(t.Stored)
	if err != nil {
		return nil, err
	}
	return t.once(sourcing, func() (int, error) {
		_, _, err := t.streamAs(jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: streamName}}})
		if err != nil {
			return 0, err
		}
		return t.Stored, t.holds(js, "COPY", uint64(t.Stored))
	})
}

// holds waits until a stream has so many messages.
func (t *trial) holds(js jetstream.JetStream, name string, messages uint64) error {
	for {
		stream, err := js.Stream(t.ctx, name)
		if err != nil {
			return err
		}
		if stream.CachedInfo().State.Msgs == messages {
			return nil
		}
		time.Sleep(pollBusy)
	}
}
