//go:build unix

package testbed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	probeConsumer = "probe"
	// probeEvery is the time between two attempts to publish.
	probeEvery = 5 * time.Millisecond
	// probePatience outlasts the two missed heartbeats after which Consume replaces a lost pull request.
	probePatience = time.Minute
)

// Failover is how long it took from a fault until a message that was published after the fault was acknowledged, and until such a message
// was delivered.
type Failover struct{ PubAck, Delivery time.Duration }

// TimeFailover calls fault while a Consume waits on a subject of a stream, and then publishes on that subject until a message is
// acknowledged. The connection must be to a server that survives. The stream keeps the messages, and a consumer that the next call replaces.
func TimeFailover(ctx context.Context, nc *nats.Conn, stream, subject string, fault func()) (Failover, error) {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	p := probe{conn: nc, subject: subject}

	consumer, err := p.replaceConsumer(ctx, stream)
	if err != nil {
		return Failover{}, fmt.Errorf("create the consumer of the probe: %w", err)
	}
	deliveries := map[string]*firstEvent{"before": newFirstEvent(), "after": newFirstEvent()}
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		if delivery := deliveries[string(m.Data())]; delivery != nil {
			delivery.happen()
		}
		_ = m.Ack() // Only the first delivery counts.
	})
	if err != nil {
		return Failover{}, err
	}
	defer consuming.Stop()

	// A delivery proves that the pull request waits at the leader which is about to fail.
	if _, err := p.measure(ctx, time.Now(), "before", deliveries["before"]); err != nil {
		return Failover{}, err
	}
	begin := time.Now()
	fault()
	return p.measure(ctx, begin, "after", deliveries["after"])
}

type probe struct {
	conn    *nats.Conn
	subject string
}

func (p probe) replaceConsumer(ctx context.Context, stream string) (consumer jetstream.Consumer, err error) {
	js, err := jetstream.New(p.conn)
	if err != nil {
		return nil, err
	}

	config := jetstream.ConsumerConfig{Durable: probeConsumer, FilterSubject: p.subject, DeliverPolicy: jetstream.DeliverNewPolicy}
	err = Retry(ctx, func(ctx context.Context) error {
		err := js.DeleteConsumer(ctx, stream, probeConsumer)
		if err == nil || errors.Is(err, jetstream.ErrConsumerNotFound) {
			consumer, err = js.CreateConsumer(ctx, stream, config)
		}
		return err
	})
	return consumer, err
}

// measure publishes a payload until one of the attempts is acknowledged, and waits for its delivery. The times are counted from begin.
func (p probe) measure(ctx context.Context, begin time.Time, payload string, delivery *firstEvent) (Failover, error) {
	pubAck := newFirstEvent()
	answers, err := p.conn.Subscribe(p.conn.NewInbox(), func(m *nats.Msg) {
		var ack jetstream.PubAck
		if json.Unmarshal(m.Data, &ack) == nil && ack.Sequence > 0 {
			pubAck.happen()
		}
	})
	if err != nil {
		return Failover{}, err
	}
	defer func() { _ = answers.Unsubscribe() }() // It fails only if the connection is closed.

	// A server may drop or refuse a publish while the stream has no leader, so no attempt waits for an earlier one.
	for acknowledged := false; !acknowledged; acknowledged = pubAck.await(ctx, probeEvery) {
		if err := errors.Join(ctx.Err(), p.conn.PublishRequest(p.subject, answers.Subject, []byte(payload))); err != nil {
			return Failover{}, fmt.Errorf("no publish %s the fault was acknowledged: %w", payload, err)
		}
	}
	if !delivery.await(ctx, probePatience) {
		return Failover{}, fmt.Errorf("no publish %s the fault was delivered: %w", payload, ctx.Err())
	}
	return Failover{PubAck: pubAck.at.Sub(begin), Delivery: delivery.at.Sub(begin)}, nil
}

// firstEvent notes when something happened for the first time.
type firstEvent struct {
	once     sync.Once
	happened chan struct{}
	at       time.Time // valid once happened is closed
}

func newFirstEvent() *firstEvent { return &firstEvent{happened: make(chan struct{})} }

func (e *firstEvent) happen() {
	e.once.Do(func() {
		e.at = time.Now()
		close(e.happened)
	})
}

// await reports whether the event has happened within some time, and before ctx ended.
func (e *firstEvent) await(ctx context.Context, patience time.Duration) bool {
	select {
	case <-e.happened:
		return true
	case <-time.After(patience):
	case <-ctx.Done():
	}
	return false
}
