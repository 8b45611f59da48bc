package livecheck

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
)

// The consumer of the work queue.
const (
	workers   = "workers"
	ackWait   = 2 * time.Second
	fetchWait = 50 * time.Millisecond
)

// takeJobs fetches up to n messages and acknowledges each, unless it abandons them as a dying worker would.
func (c *client) takeJobs(ctx context.Context, n int, abandon bool) {
	asked := c.log.Now()
	batch, err := c.consumer.Fetch(n, jetstream.FetchMaxWait(fetchWait))
	if err != nil {
		return
	}
	for m := range batch.Messages() {
		meta, err := m.Metadata()
		if err != nil {
			continue
		}
		got := c.begin(history.Deliver)
		got.Call, got.Consumer, got.Attempt = asked, workers, meta.NumDelivered
		got.Subject, got.Seq, got.Value = m.Subject(), meta.Sequence.Stream, valueOf(m.Data())
		c.log.End(got, history.OK)
		if abandon {
			continue
		}
		ack := c.begin(history.Ack)
		ack.Consumer, ack.At = workers, got.Seq
		if m.DoubleAck(ctx) == nil {
			c.log.End(ack, history.OK)
		}
	}
}

// ackFloor reads the sequence up to which the consumer has all acks.
func (c *client) ackFloor(ctx context.Context) {
	op := c.begin(history.ConsumerInfo)
	if info, err := c.consumer.Info(ctx); err == nil {
		c.log.End(op, history.OK)
		op.Consumer, op.At = workers, info.AckFloor.Stream
	}
}

// drain works until the consumer reports that nothing is left.
func (c *client) drain() error {
	return persist(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, answerMax)
		defer cancel()
		c.takeJobs(ctx, batchMax, false)
		info, err := c.consumer.Info(ctx)
		if err == nil && (info.NumPending > 0 || info.NumAckPending > 0) {
			return fmt.Errorf("%d messages are undelivered and %d unacknowledged", info.NumPending, info.NumAckPending)
		}
		return err
	})
}
