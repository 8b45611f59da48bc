package check

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
)

// The consumer of the work queue.
const (
	workers   = "workers"
	ackWait   = 2 * time.Second
	fetchWait = 50 * time.Millisecond
	// drainBatch is how many jobs are fetched at a time after the load.
	drainBatch = 256
)

// takeJobs fetches up to n messages and acknowledges each, unless it abandons them as a dying worker would.
func (c *client) takeJobs(ctx context.Context, n int, abandon bool) {
	asked := c.Log.Now()
	batch, err := c.consumer.Fetch(n, jetstream.FetchMaxWait(fetchWait))
	if err != nil {
		return
	}
	for m := range batch.Messages() {
		if job, err := c.Delivered(m, asked); err == nil && !abandon {
			_ = c.DoubleAck(ctx, job) // The outcome is in the log.
		}
	}
}

// drain works until the consumer reports that nothing is left.
func (c *client) drain() error {
	return record.Persist(context.Background(), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, answerMax)
		defer cancel()
		c.takeJobs(ctx, drainBatch, false)
		return c.CheckDrained(ctx, c.workload.config.Name, workers)
	})
}
