//go:build unix

package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	consumed   = 40_000 // messages of the consume and fetch works
	fetchBatch = 100
	keys       = 1_000
	bucket     = "BENCH"
)

// loaded makes the stream and stores n messages in it.
func (t *trial) loaded(n int) (jetstream.JetStream, error) {
	if err := t.stream(); err != nil {
		return nil, err
	}
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	return js, publishMany(js, n)
}

// publishMany publishes n messages and waits until all are acknowledged.
func publishMany(js jetstream.JetStream, n int) error { return publishCopies(js, n, payload) }

// publishCopies is publishMany with another payload.
func publishCopies(js jetstream.JetStream, n int, payload []byte) error {
	w := &window{js: js, payload: payload}
	for range n {
		if err := w.publish(subject); err != nil {
			return err
		}
	}
	return w.drain()
}

// consumer makes a consumer with a backlog of n messages. A maxAckPending of 0 is the default of the server.
func (t *trial) consumer(n, maxAckPending int) (jetstream.Consumer, error) {
	js, err := t.loaded(n)
	if err != nil {
		return nil, err
	}
	return js.CreateConsumer(t.ctx, streamName, jetstream.ConsumerConfig{
		Durable: "bench", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: maxAckPending,
	})
}

// acknowledge acks one message, the last one with a confirmation, so that all acks have been taken.
func acknowledge(ctx context.Context, m jetstream.Msg, last bool) error {
	if last {
		return m.DoubleAck(ctx)
	}
	return m.Ack()
}

func driveConsume(t *trial) (sample, error) { return t.consumeWith(0) }

func driveConsumeMaxBytes(t *trial) (sample, error) {
	return t.consumeWith(0, jetstream.PullMaxBytes(1<<20))
}

func (t *trial) consumeWith(maxAckPending int, options ...jetstream.PullMessagesOpt) (sample, error) {
	consumer, err := t.consumer(consumed, maxAckPending)
	if err != nil {
		return nil, err
	}
	return t.once(t.work, func() (int, error) { return consumed, consumeAll(t.ctx, consumer, consumed, options...) })
}

// consumeAll receives and acknowledges count messages.
func consumeAll(ctx context.Context, consumer jetstream.Consumer, count int, options ...jetstream.PullMessagesOpt) error {
	messages, err := consumer.Messages(options...)
	if err != nil {
		return err
	}
	defer messages.Stop()
	for n := 1; n <= count; n++ {
		m, err := messages.Next(jetstream.NextMaxWait(ackMax))
		if err != nil {
			return fmt.Errorf("message %d: %w", n, err)
		}
		if err := acknowledge(ctx, m, n == count); err != nil {
			return fmt.Errorf("ack of message %d: %w", n, err)
		}
	}
	return nil
}

func driveFetch(t *trial) (sample, error) {
	consumer, err := t.consumer(consumed, 0)
	if err != nil {
		return nil, err
	}
	return t.once(fetch, func() (int, error) { return consumed, t.fetchAll(consumer, consumed, fetchBatch) })
}

// fetchAll fetches and acknowledges count messages, in batches of a size.
func (t *trial) fetchAll(consumer jetstream.Consumer, count, size int) error {
	for n := 0; n < count; {
		batch, err := consumer.Fetch(size, jetstream.FetchMaxWait(ackMax))
		if err != nil {
			return err
		}

		before := n
		for m := range batch.Messages() {
			n++
			if err := acknowledge(t.ctx, m, n == count); err != nil {
				return err
			}
		}
		if err := batch.Error(); err != nil || n == before {
			return errors.Join(fmt.Errorf("after %d messages a fetch ended empty", n), err)
		}
	}
	return nil
}

// bucket makes the one bucket of a work and returns it as a client sees it.
func (t *trial) bucket() (jetstream.KeyValue, jetstream.JetStream, error) {
	maker, err := t.jetStream()
	if err != nil {
		return nil, nil, err
	}
	err = t.patiently(func() error {
		_, err := maker.CreateKeyValue(t.attempt(), jetstream.KeyValueConfig{Bucket: bucket, Replicas: t.Replicas})
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if err := t.awaitReplicas(maker, "KV_"+bucket); err != nil {
		return nil, nil, err
	}
	js, err := t.jetStream()
	if err != nil {
		return nil, nil, err
	}
	kv, err := js.KeyValue(t.ctx, bucket)
	return kv, js, err
}

// driveKVPut lets one client put, each time waiting for the acknowledgement.
func driveKVPut(t *trial) (sample, error) {
	kv, _, err := t.bucket()
	if err != nil {
		return nil, err
	}
	chooser := rand.New(rand.NewPCG(3, 4))
	return t.timed(kvPut, func(until time.Time) (int, error) {
		n := 0
		for ; time.Now().Before(until); n++ {
			if _, err := kv.Put(t.ctx, "key."+strconv.Itoa(chooser.IntN(keys)), payload); err != nil {
				return n, err
			}
		}
		return n, nil
	})
}

// driveKVPut16 lets 16 clients put, each on its own connection and with keys of its own.
func driveKVPut16(t *trial) (sample, error) {
	if _, _, err := t.bucket(); err != nil {
		return nil, err
	}
	buckets := make([]jetstream.KeyValue, clients)
	puts := make([]int, clients)
	for i := range buckets {
		var err error
		if buckets[i], err = t.openBucket(); err != nil {
			return nil, err
		}
	}
	return t.together(kvPut16, clients, func(client int) error {
		key := puts[client]%(keys/clients)*clients + client
		puts[client]++
		_, err := buckets[client].Put(t.ctx, "key."+strconv.Itoa(key), payload)
		return err
	})
}

func driveKVGet(t *trial) (sample, error) {
	kv, js, err := t.bucket()
	if err != nil {
		return nil, err
	}
	w := &window{js: js}
	for i := range keys {
		if err := w.publish("$KV." + bucket + ".key." + strconv.Itoa(i)); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}
	chooser := rand.New(rand.NewPCG(1, 2))
	return t.timed(kvGet, func(until time.Time) (int, error) {
		n := 0
		for ; time.Now().Before(until); n++ {
			if _, err := kv.Get(t.ctx, "key."+strconv.Itoa(chooser.IntN(keys))); err != nil {
				return n, err
			}
		}
		return n, nil
	})
}
