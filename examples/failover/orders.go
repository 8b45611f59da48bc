// Package failover is a piece of an application, with a test that breaks a cluster under it by means of package weirtest.
package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// attemptTimeout is how long one publish waits for its acknowledgement.
const attemptTimeout = time.Second

// Place stores an order exactly once. It tries until the order is acknowledged or ctx ends.
func Place(ctx context.Context, js jetstream.JetStream, orderID string) error {
	for {
		// An attempt that fails may have stored the order all the same. The message id makes the stream ignore the next one then.
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		_, err := js.Publish(attempt, "orders", []byte(orderID), jetstream.WithMsgID(orderID))
		cancel()
		if err == nil {
			return nil
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("place order %s: %w", orderID, err)
		case <-time.After(attemptTimeout / 10):
		}
	}
}
