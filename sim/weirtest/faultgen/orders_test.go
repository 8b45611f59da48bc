package faultgen_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
)

// sendOrder is the code under test. It publishes an order, and tries again until the server acknowledges it.
func sendOrder(ctx context.Context, js jetstream.JetStream, order string) {
	for ctx.Err() == nil {
		if _, err := js.Publish(ctx, "ORDERS", []byte(order), jetstream.WithMsgID(order)); err == nil {
			return
		}
		time.Sleep(time.Second)
	}
}

func TestEachOrderIsStoredOnce(t *testing.T) {
	counts := rapid.IntRange(1, 20)
	faultgen.Check(t, 3, 10*time.Second, counts, func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, orders int) {
		js, err := jetstream.New(c.Connect())
		if err != nil {
			t.Fatal(err)
		}
		stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}

		c.Play(faults)
		for n := range orders {
			sendOrder(t.Context(), js, fmt.Sprint("order-", n))
			time.Sleep(500 * time.Millisecond)
		}
		c.Heal()

		info, err := stream.Info(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if info.State.Msgs != uint64(orders) {
			t.Fatalf("orders sent: %d, messages stored: %d", orders, info.State.Msgs)
		}
	})
}
