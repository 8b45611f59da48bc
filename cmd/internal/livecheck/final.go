package livecheck

import (
	"context"
	"errors"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/livecheck/proxy"
	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// Bounds of a read-back, in messages: at a time, and in all.
const (
	batchMax    = 256
	readBackMax = 2 * proxy.OpsMax
)

// readBack returns the messages of a stream from a sequence on, with payloads reduced by value. If the stream cannot be read, it marks the
// report as incomplete and returns nil.
func (s *session) readBack(name string, from uint64, value func([]byte) uint64) *history.Final {
	s.say("reading stream %s back", name)
	var final *history.Final
	err := persist(func(ctx context.Context) error {
		final = &history.Final{}
		stream, err := s.admin.Stream(ctx, name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		info := stream.CachedInfo()
		s.log.Configure(&info.Config)
		if !current(info.Cluster) {
			return errors.New("its replicas do not become current")
		}
		final.Last = info.State.LastSeq
		// Under weaker retention no message is sure to be there, and a consumer could even remove some.
		if from <= final.Last && s.log.Rules(name).Retention <= witness.KeepsLast {
			final.Messages, err = readMessages(ctx, stream, from, value)
		}
		return err
	})
	if err != nil {
		s.report.Incomplete = true
		s.note("Stream %s was not checked for lost messages, because it cannot be read back: %v.", name, err)
		return nil
	}
	return final
}

// current reports whether a stream has a leader and no replica lags behind.
func current(c *jetstream.ClusterInfo) bool {
	return c == nil || c.Leader != "" && !slices.ContainsFunc(c.Replicas, func(p *jetstream.PeerInfo) bool { return !p.Current })
}

// readMessages reads a stream to its end through a temporary consumer. It fails rather than return a part, which would look like loss.
func readMessages(ctx context.Context, stream jetstream.Stream, from uint64, value func([]byte) uint64) ([]history.Message, error) {
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from, AckPolicy: jetstream.AckNonePolicy,
		MemoryStorage: true, InactiveThreshold: settleMax,
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = stream.DeleteConsumer(ctx, consumer.CachedInfo().Name) }() // It expires otherwise.
	var all []history.Message
	for pending := consumer.CachedInfo().NumPending; pending > 0; {
		if uint64(len(all))+pending > readBackMax {
			return nil, errors.New("it has too many messages")
		}
		batch, err := consumer.Fetch(int(min(pending, batchMax)), jetstream.FetchMaxWait(answerMax))
		if err != nil {
			return nil, err
		}
		before := len(all)
		for m := range batch.Messages() {
			at, err := m.Metadata()
			if err != nil || at.Sequence.Consumer != uint64(len(all)+1) {
				return nil, errors.Join(errors.New("a delivery is missing"), err)
			}
			pending = at.NumPending
			all = append(all, history.Message{Seq: at.Sequence.Stream, Subject: m.Subject(), Value: value(m.Data()), Time: at.Timestamp.UnixNano()})
		}
		if len(all) == before {
			return nil, errors.Join(errors.New("pending messages are not delivered"), batch.Error())
		}
	}
	return all, nil
}
