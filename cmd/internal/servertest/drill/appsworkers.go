//go:build unix

package drill

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// A calm worker reads the stream of the publishing applications, and mostly waits. A busy worker reads jobStream, where it always has a
// backlog. That stream is not recorded, because it would fill the log.
const (
	jobStream = "JOBS"
	jobPrefix = "jobs."
	// jobTime is how long a busy worker needs for a message on average. After a few reconnects its library buffers as many messages as
	// max_ack_pending allows, which is 3 s of work. On a slow machine these would wait beyond ack_wait and come twice, so a worker that
	// has fallen behind by up to jobCatchUp does not sleep.
	jobTime    = 3 * time.Millisecond
	jobCatchUp = time.Second
	// jobBacklog keeps the workers busy for 15 s, in case the server of the client that refills the backlog fails.
	jobBacklog = 5000
	jobBurst   = 100

	// Each job of an ordered worker costs a commit. So its jobs are long, and short only before an outage, which then probably meets a
	// delivery that is waiting for its commit.
	longJobTime  = 50 * time.Millisecond
	shortJobTime = 2 * time.Millisecond

	fetchBatch = 10
	// workerAckWait is shorter than the default of 30 s, because each round has to wait for its redeliveries. It is still well above the
	// time of an election plus the time for which a message waits in the buffer of a busy worker.
	workerAckWait = 8 * time.Second
	// lateAfter tells a message that has waited for its ack_wait from one that the next leader has sent again at once. It counts from the
	// outage, which is a little after the first delivery.
	lateAfter = workerAckWait * 3 / 4
)

// startJobs creates jobStream with its backlog, and keeps that backlog ahead of the fastest worker.
func (l *appsLoad) startJobs(ctx context.Context) error {
	client, err := l.connectAt(ctx, 0)
	if err != nil {
		return err
	}

	var stored uint64
	refill := func(ctx context.Context) error {
		for stored < l.newestJob.Load()+jobBacklog {
			for range jobBurst - 1 {
				_ = client.JS.Conn().Publish(jobPrefix+"job", nil) // The PubAck below tells how many are stored.
			}
			ack, err := client.JS.Publish(ctx, jobPrefix+"job", nil)
			if err != nil {
				return err
			}
			stored = ack.Sequence
		}
		return nil
	}

	err = retry(ctx, func(ctx context.Context) error {
		config := jetstream.StreamConfig{Name: jobStream, Subjects: []string{jobPrefix + ">"}, Replicas: clusterSize}
		if _, err := client.JS.CreateStream(ctx, config); err != nil {
			return err
		}
		return refill(ctx)
	})
	if err != nil {
		return err
	}

	l.senders.Go(func() {
		for testbed.Sleep(l.sending, appPause) {
			_ = testbed.Retry(l.sending, refill) // It fails only when the senders stop.
		}
	})
	return nil
}

// createConsumer gives the instance a durable consumer of its own, so that no worker hides the stall of another.
func (in *instance) createConsumer(ctx context.Context, stream string) (jetstream.Consumer, error) {
	in.settle = func(ctx context.Context) error { return in.awaitRedeliveries(ctx, stream) }
	return in.JS.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: in.id, AckWait: workerAckWait, MaxAckPending: in.maxAckPending})
}

// awaitRedeliveries waits until the worker has got and acknowledged every message that its consumer now counts as delivered.
func (in *instance) awaitRedeliveries(ctx context.Context, stream string) error {
	var delivered uint64
	return testbed.Retry(ctx, func(ctx context.Context) error {
		consumer, err := in.JS.Consumer(ctx, stream, in.id)
		if err != nil {
			return err
		}
		info := consumer.CachedInfo()
		delivered = cmp.Or(delivered, info.Delivered.Stream)

		if missing := in.firstMissing(); missing <= delivered {
			return fmt.Errorf("it lacks sequence %d of %s", missing, stream)
		}
		if info.AckFloor.Stream < delivered {
			return fmt.Errorf("its ack floor is %d, below sequence %d", info.AckFloor.Stream, delivered)
		}
		return nil
	})
}

// pull is a way to get the messages of a consumer. It calls handle for each, and counts errors, until ctx ends.
type pull func(ctx context.Context, in *instance, consumer jetstream.Consumer, handle func(jetstream.Msg))

func consume(ctx context.Context, in *instance, consumer jetstream.Consumer, handle func(jetstream.Msg)) {
	// The handler only passes messages on, because the library may still call it while the log is judged.
	messages := make(chan jetstream.Msg)
	passOn := func(m jetstream.Msg) {
		select {
		case messages <- m:
		case <-ctx.Done():
		}
	}
	consuming, err := consumer.Consume(passOn, jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) { in.end(err) }))
	if err != nil {
		in.end(err)
		return
	}
	defer consuming.Stop()
	handleAll(ctx, messages, handle)
}

func fetch(ctx context.Context, in *instance, consumer jetstream.Consumer, handle func(jetstream.Msg)) {
	for ctx.Err() == nil {
		batch, err := consumer.Fetch(fetchBatch)
		if err == nil {
			handleAll(ctx, batch.Messages(), handle)
			err = batch.Error()
		}
		if err != nil {
			in.end(err)
			testbed.Sleep(ctx, appPause)
		}
	}
}

// handleAll returns when the channel is closed or ctx ends.
func handleAll(ctx context.Context, messages <-chan jetstream.Msg, handle func(jetstream.Msg)) {
	for {
		select {
		case <-ctx.Done():
			return
		case m, open := <-messages:
			if !open {
				return
			}
			handle(m)
		}
	}
}

// calmWorker returns the start of an application that records its deliveries and acks for the judge.
func calmWorker(p pull) func(*instance, context.Context) error {
	return func(in *instance, ctx context.Context) error {
		asked := in.Log.Now()
		err := in.startWorker(ctx, streamName, p, func(m jetstream.Msg, _ uint64) error {
			delivery, err := in.Delivered(m, asked)
			if err != nil {
				return err
			}
			in.noteReceipt(record.Value(m.Data()))
			return in.Ack(delivery)
		})
		if err == nil {
			in.expectAll(streamName)
		}
		return err
	}
}

// busyWorker returns the start of an application that spends jobTime on each message.
func busyWorker(p pull) func(*instance, context.Context) error {
	return func(in *instance, ctx context.Context) error {
		begin := time.Now()
		var due time.Duration
		return in.startWorker(ctx, jobStream, p, func(m jetstream.Msg, sequence uint64) error {
			in.load.noteJob(sequence)
			now := time.Since(begin)
			due = max(due, now-jobCatchUp) + jobTime
			time.Sleep(due - now)
			return m.Ack()
		})
	}
}

// orderedWorker starts a worker that gets its next message only after it has acknowledged the last. So a single lost delivery stops it.
func orderedWorker(in *instance, ctx context.Context) error {
	in.maxAckPending = 1
	return in.startWorker(ctx, jobStream, consume, func(m jetstream.Msg, sequence uint64) error {
		in.load.noteJob(sequence)
		if in.load.imminent.Load() {
			time.Sleep(shortJobTime)
		} else {
			time.Sleep(longJobTime)
		}
		return m.Ack()
	})
}

// noteJob tells the client that refills the backlog how far a busy worker has come.
func (l *appsLoad) noteJob(sequence uint64) {
	// If a slower worker overwrites this, the faster one corrects that with its next job.
	if sequence > l.newestJob.Load() {
		l.newestJob.Store(sequence)
	}
}

func (in *instance) startWorker(ctx context.Context, stream string, p pull, work func(m jetstream.Msg, sequence uint64) error) error {
	consumer, err := in.createConsumer(ctx, stream)
	if err != nil {
		return err
	}

	in.load.receivers.Go(func() {
		p(ctx, in, consumer, func(m jetstream.Msg) {
			meta, err := m.Metadata()
			if err == nil {
				in.delivered(meta.Sequence.Stream, meta.NumDelivered)
				err = work(m, meta.Sequence.Stream)
			}
			if err != nil {
				in.end(err)
			}
		})
	})
	return nil
}
