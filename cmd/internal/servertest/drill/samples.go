//go:build unix

package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
)

// samples are small streams with a history of updates, deletions and acknowledgements, and what clients saw of each when it was made.
type samples struct {
	run  *run
	seen []sample
}

// sample is the messages of a stream, and a description of its consumer.
type sample struct {
	messages *record.Final
	consumer string
}

// sampleAckWait outlasts a drill, so that no redelivery changes a sample.
const sampleAckWait = 24 * time.Hour

func sampleName(i int) string { return fmt.Sprintf("SAMPLE%d", i) }

// add makes another sample through a server.
func (s *samples) add(ctx context.Context, url string) error {
	name := sampleName(len(s.seen))
	client, err := s.run.connect(url)
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	if err := writeSample(ctx, client, name); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	s.run.streams = append(s.run.streams, name)

	seen, err := readSample(ctx, client, name)
	if err != nil {
		return err
	}
	s.seen = append(s.seen, seen)
	return s.replicateEarlier(ctx, client.JS)
}

// replicateEarlier adds replicas to the sample that was made one round of servers ago. In a rolling restart its server has stopped since and
// written a checkpoint, so the new replicas need a snapshot, often from another release.
func (s *samples) replicateEarlier(ctx context.Context, js jetstream.JetStream) error {
	earlier := len(s.seen) - 1 - len(s.run.cluster.Servers)
	if earlier < 0 {
		return nil
	}
	stream, err := js.Stream(ctx, sampleName(earlier))
	if err != nil {
		return err
	}
	config := stream.CachedInfo().Config
	config.Replicas = len(s.run.cluster.Servers)
	_, err = js.UpdateStream(ctx, config)
	return err
}

// samplePadding makes the log of a sample long enough for a checkpoint at shutdown.
const samplePadding = 4 << 10

// writeSample creates a sample with one replica.
func writeSample(ctx context.Context, client *record.Client, name string) error {
	config := jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}}
	stream, err := client.CreateStream(ctx, config)
	if err != nil {
		return err
	}
	const messages, subjects, kept, fetched = 24, 3, 5, 6
	for i := range messages {
		m := record.Message{Stream: name, Subject: fmt.Sprintf("%s.%d", name, i%subjects), Padding: samplePadding, Retry: true}
		if _, err := client.Publish(ctx, m); err != nil {
			return err
		}
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckWait: sampleAckWait})
	if err != nil {
		return err
	}
	config.MaxMsgsPerSubject = kept
	if _, err := client.JS.UpdateStream(ctx, config); err != nil {
		return err
	}
	for i := range fetched {
		m, err := consumer.Next(jetstream.FetchMaxWait(requestMax))
		if err == nil && i%2 == 1 {
			err = m.DoubleAck(ctx)
		}
		if err != nil {
			return err
		}
	}
	return client.DeleteMsg(ctx, name, messages-1)
}

// verify judges the run so far, and checks that every sample is as it was, down to its timestamps.
func (s *samples) verify(ctx context.Context) error {
	if err := s.run.judge(ctx); err != nil {
		return err
	}

	client, err := s.run.connect(s.run.cluster.URLs())
	if err != nil {
		return err
	}
	defer client.Close()

	for i, want := range s.seen {
		got, err := readSample(ctx, client, sampleName(i))
		if err != nil {
			return err
		}
		if err := judge.Same(want.messages, got.messages); err != nil {
			return fmt.Errorf("%s has changed: %w", sampleName(i), err)
		}
		if got.consumer != want.consumer {
			return fmt.Errorf("the consumer of %s has %s, but had %s", sampleName(i), got.consumer, want.consumer)
		}
	}
	return nil
}

func readSample(ctx context.Context, client *record.Client, name string) (sample, error) {
	finals, err := client.ReadAll(ctx, name)
	if err != nil {
		return sample{}, err
	}

	consumer, err := client.JS.Consumer(ctx, name, "C")
	if err != nil {
		return sample{}, fmt.Errorf("read the consumer of %s: %w", name, err)
	}
	c := consumer.CachedInfo()
	state := fmt.Sprintf("delivered %d, ack floor %d, %d acks pending, %d messages pending", c.Delivered.Stream, c.AckFloor.Stream, c.NumAckPending, c.NumPending)
	return sample{finals[name], state}, nil
}
