//go:build unix

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// groupCommitWorks show whether publishers share syncs in other cases than the simplest, which is a few clients that send small messages
// to one stream, without pauses and without a consumer.
var groupCommitWorks = []work{
	{
		name: "publish-sync-consumed", about: "synchronous publish, one client, while another consumes and acks each message",
		drive: drivePublishConsumed, always: true,
	},
	{
		name: "publish-sync-16-conn", about: "synchronous publish, 16 publishers on one connection",
		drive: syncPublish{publishers: clients, connections: 1, streams: 1, bytes: payloadSize}.drive, always: true,
	},
	{
		name: "publish-sync-16-streams", about: "synchronous publish, 16 clients, divided between two streams",
		drive: syncPublish{publishers: clients, connections: clients, streams: 2, bytes: payloadSize}.drive, always: true,
	},
	{
		name: "publish-sync-16-4k", about: "synchronous publish of 4096 B, 16 clients",
		drive: syncPublish{publishers: clients, connections: clients, streams: 1, bytes: large4K.bytes}.drive, always: true,
	},
	{
		name: "publish-sync-16-64k", about: "synchronous publish of 65536 B, 16 clients",
		drive: syncPublish{publishers: clients, connections: clients, streams: 1, bytes: large64K.bytes}.drive, always: true,
	},
	{
		name: "publish-sync-256", about: "synchronous publish, 256 clients",
		drive: syncPublish{publishers: 256, connections: 256, streams: 1, bytes: payloadSize}.drive, always: true,
	},
	// There is no column "always". On most disks, a sync for each message cannot keep up with this rate, so the latency would only show
	// how long the backlog has had to grow.
	{name: "publish-random", about: "time until the PubAck, for 4,000 publishes a second at random moments on 100 connections", drive: drivePublishRandom},
}

const (
	randomMeanGap     = time.Second / 4000
	randomConnections = 100
)

// syncPublish divides synchronous publishers evenly among connections and streams.
type syncPublish struct{ publishers, connections, streams, bytes int }

func (p syncPublish) drive(t *trial) (sample, error) {
	maker, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	names := make([]string, p.streams)
	for i := range names {
		names[i] = "S" + strconv.Itoa(i)
		if err := t.makeUsedStream(maker, names[i]); err != nil {
			return nil, err
		}
		if err := t.awaitReplicas(maker, names[i]); err != nil {
			return nil, err
		}
	}
	connections, err := t.jetStreams(p.connections)
	if err != nil {
		return nil, err
	}

	message := randomBytes(p.bytes)
	return t.together(t.work, p.publishers, func(publisher int) error {
		_, err := connections[publisher%p.connections].Publish(t.ctx, names[publisher%p.streams], message)
		return err
	})
}

// drivePublishConsumed measures the publisher's rate. It fails unless the consumer acknowledges as many messages as were published.
func drivePublishConsumed(t *trial) (sample, error) {
	consumer, err := t.consumer(0, 0)
	if err != nil {
		return nil, err
	}
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	var acked sink
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		if err := m.Ack(); err == nil {
			acked.got.Add(1)
		}
	})
	if err != nil {
		return nil, err
	}
	defer consuming.Stop()

	var published int64
	s, err := t.repeat(func() error {
		published++
		_, err := js.Publish(t.ctx, subject, payload)
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, acked.await(published, 0)
}

func drivePublishRandom(t *trial) (sample, error) {
	if err := t.stream(); err != nil {
		return nil, err
	}
	connections, err := t.jetStreams(randomConnections)
	if err != nil {
		return nil, err
	}
	publish := func(ctx context.Context, connection int) error {
		_, err := connections[connection].Publish(ctx, subject, payload)
		return err
	}

	arrivals := randomArrivals(t.round, max(int(deliverySpans*t.Span/randomMeanGap), warmupParts))
	var latencies []time.Duration
	rate, err := t.once(t.work, func() (n int, err error) {
		latencies, err = publishOpenLoop(t.ctx, time.Now(), arrivals, publish)
		return len(latencies), err
	})
	if err != nil {
		return nil, err
	}
	// The rate is fixed, but its row also has the syncs and the processor time of a publish.
	return append(rate, summarize(latencies, t.work+"-median", t.work+"-p99")...), nil
}

// arrival is a scheduled publish.
type arrival struct {
	due        time.Duration // since the start
	connection int
}

// randomArrivals returns a schedule with exponential gaps. All servers of a round get the same schedule.
func randomArrivals(round, count int) []arrival {
	chooser := rand.New(rand.NewPCG(9, uint64(round)))
	arrivals := make([]arrival, count)
	var due time.Duration
	for i := range arrivals {
		due += time.Duration(chooser.ExpFloat64() * float64(randomMeanGap))
		arrivals[i] = arrival{due: due, connection: chooser.IntN(randomConnections)}
	}
	return arrivals
}

// publishOpenLoop starts each publish when it is due, without waiting for earlier ones. Latencies count from that moment, so a stall
// that also delays the sender is not hidden. The first publish that fails, or takes longer than ackMax, ends the run with an error.
func publishOpenLoop(ctx context.Context, start time.Time, arrivals []arrival, publish func(context.Context, int) error) ([]time.Duration, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	latencies := make([]time.Duration, len(arrivals))
	var publishing sync.WaitGroup
	for i, a := range arrivals {
		if ctx.Err() != nil {
			break
		}
		due := start.Add(a.due)
		time.Sleep(time.Until(due))
		publishing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, ackMax)
			defer cancel()
			if err := publish(ctx, a.connection); err != nil {
				fail(fmt.Errorf("publish %d of %d: %w", i+1, len(arrivals), err))
			}
			latencies[i] = time.Since(due)
		})
	}
	publishing.Wait()
	return latencies, context.Cause(ctx)
}
