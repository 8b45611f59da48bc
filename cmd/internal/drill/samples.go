//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// samples are small streams with a history of updates, deletions and acknowledgements, and what clients saw of each when it was made.
type samples struct {
	replicas int
	seen     []string
}

// sampleAckWait outlasts a drill, so that no redelivery changes a sample.
const sampleAckWait = 24 * time.Hour

func sampleName(i int) string { return fmt.Sprintf("SAMPLE%d", i) }

// add makes another sample through a server.
func (s *samples) add(ctx context.Context, url string) error {
	name := sampleName(len(s.seen))
	return withJetStream(ctx, url, func(ctx context.Context, js jetstream.JetStream) error {
		if err := writeSample(ctx, js, name); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		seen, err := readSample(ctx, js, name)
		if err != nil {
			return err
		}
		s.seen = append(s.seen, seen)
		return s.replicateEarlier(ctx, js)
	})
}

// replicateEarlier adds replicas to the sample that was made s.replicas samples ago. In a rolling restart its server has stopped since and
// written a checkpoint, so the new replicas need a snapshot, often from another release.
func (s *samples) replicateEarlier(ctx context.Context, js jetstream.JetStream) error {
	earlier := len(s.seen) - 1 - s.replicas
	if earlier < 0 {
		return nil
	}
	stream, err := js.Stream(ctx, sampleName(earlier))
	if err != nil {
		return err
	}
	config := stream.CachedInfo().Config
	config.Replicas = s.replicas
	_, err = js.UpdateStream(ctx, config)
	return err
}

// samplePadding makes the log of a sample long enough for a checkpoint at shutdown.
const samplePadding = 4 << 10

// writeSample creates a sample with one replica.
func writeSample(ctx context.Context, js jetstream.JetStream, name string) error {
	config := jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}}
	stream, err := js.CreateStream(ctx, config)
	if err != nil {
		return err
	}
	const messages, subjects, kept, fetched = 24, 3, 5, 6
	for i := range messages {
		if _, err := js.Publish(ctx, fmt.Sprintf("%s.%d", name, i%subjects), fmt.Appendf(nil, "%-*d", samplePadding, i)); err != nil {
			return err
		}
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckWait: sampleAckWait})
	if err != nil {
		return err
	}
	config.MaxMsgsPerSubject = kept
	if _, err := js.UpdateStream(ctx, config); err != nil {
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
	return stream.DeleteMsg(ctx, messages-1)
}

// verify checks that every sample is as it was.
func (s *samples) verify(ctx context.Context, url string) error {
	return withJetStream(ctx, url, func(ctx context.Context, js jetstream.JetStream) error {
		for i, want := range s.seen {
			got, err := readSample(ctx, js, sampleName(i))
			if err != nil {
				return err
			}
			if got != want {
				return fmt.Errorf("%s holds\n%s\nbut held\n%s", sampleName(i), got, want)
			}
		}
		return nil
	})
}

// readSample describes the messages and the consumer of a sample.
func readSample(ctx context.Context, js jetstream.JetStream, name string) (string, error) {
	stream, err := js.Stream(ctx, name)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	var text strings.Builder
	for seq := uint64(1); seq <= stream.CachedInfo().State.LastSeq; seq++ {
		m, err := stream.GetMsg(ctx, seq)
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("read message %d of %s: %w", seq, name, err)
		}
		fmt.Fprintf(&text, "%d %s %08x %d\n", seq, m.Subject, crc32.ChecksumIEEE(m.Data), m.Time.UnixNano())
	}
	consumer, err := stream.Consumer(ctx, "C")
	if err != nil {
		return "", fmt.Errorf("read the consumer of %s: %w", name, err)
	}
	c := consumer.CachedInfo()
	fmt.Fprintf(&text, "delivered %d, ack floor %d, %d acks pending, %d messages pending", c.Delivered.Stream, c.AckFloor.Stream, c.NumAckPending, c.NumPending)
	return text.String(), nil
}
