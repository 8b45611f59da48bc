package failover

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

func TestEachOrderIsStoredOnceAlthoughTheLeaderDies(t *testing.T) {
	const seeds, orders = 3, 20

	// Simulate runs three servers on a virtual clock, so an election takes no real time.
	weirtest.Simulate(t, seeds, func(t *testing.T, cluster *weirtest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		js, err := jetstream.New(cluster.Connect())
		if err != nil {
			t.Fatal(err)
		}
		stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}, Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}

		for id := range orders {
			if id == orders/2 {
				cluster.KillLeader("ORDERS")
			}
			if err := Place(ctx, js, strconv.Itoa(id)); err != nil {
				t.Fatal(err)
			}
		}

		info, err := stream.Info(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if info.State.Msgs != orders {
			t.Errorf("the stream holds %d orders, want %d", info.State.Msgs, orders)
		}
	}, weirtest.Servers(3))
}
