package weirtest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func TestPublishThatTimesOutOnAHungDiskIsStoredLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := weirtest.Start(t)
		connect(t, c, 1)
		nc := value(nats.Connect(c.URL(0), c.Options()...))
		defer nc.Close()
		js := value(jetstream.New(nc))

		c.HungDisk()
		if _, err := js.Publish(t.Context(), "orders.new", nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the publish ended with %v, want a timeout", err)
		}
		if err := nc.Flush(); err != nil {
			t.Errorf("the server does not answer: %v", err)
		}

		c.Heal()
		if n := messages(t, js); n != 1 {
			t.Errorf("%d messages, want 1", n)
		}
	})
}
