package weirtest_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

// connectTo connects to one server at first.
func connectTo(t *testing.T, c *weirtest.Cluster, server int, options ...nats.Option) jetstream.JetStream {
	nc, err := nats.Connect(c.URL(server), append(c.Options(), options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// failOver strikes the leader of a new stream. It returns that server, and how long the next publish through another server took.
func failOver(t *testing.T, c *weirtest.Cluster, strike func(...int)) (old int, took time.Duration) {
	if _, err := connectTo(t, c, 0).CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	old = c.Leader("S")
	js := connectTo(t, c, (old+1)%3)
	time.Sleep(3 * time.Second)
	if _, err := js.Publish(t.Context(), "S", nil); err != nil {
		t.Fatal(err)
	}

	strike(old)
	began := time.Now()
	for range 3 {
		if _, err := js.Publish(t.Context(), "S", nil); err == nil {
			return old, time.Since(began)
		}
	}
	t.Fatal("no other server takes over")
	return 0, 0
}

func TestLeaderIsNeverTheDeposedOne(t *testing.T) {
	weirtest.Simulate(t, 10, func(t *testing.T, c *weirtest.Cluster) {
		if old, _ := failOver(t, c, c.Partition); c.Leader("S") == old {
			t.Errorf("server %d is named after its successor has acknowledged a publish", old)
		}
	}, weirtest.Servers(3))
}

func TestServersNeedAnElectionTimeoutAfterASilentPowerOff(t *testing.T) {
	weirtest.Simulate(t, 3, func(t *testing.T, c *weirtest.Cluster) {
		old, took := failOver(t, c, c.SilentPowerOff)
		if took < 700*time.Millisecond {
			t.Errorf("the failover took only %v", took)
		}
		c.PowerOn(old)
		if _, err := connectTo(t, c, old).Publish(t.Context(), "S", nil); err != nil {
			t.Error(err)
		}
	}, weirtest.Servers(3))
}

func TestClientsNeedTheirPingsAfterASilentPowerOff(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		nc := c.Connect(nats.PingInterval(nats.DefaultPingInterval), nats.MaxPingsOutstanding(nats.DefaultMaxPingOut), nats.ReconnectWait(time.Minute))
		time.Sleep(time.Second)
		c.SilentPowerOff()
		time.Sleep(4 * time.Minute)
		if !nc.IsConnected() {
			t.Error("the client has noticed within four minutes")
		}
		time.Sleep(2 * time.Minute)
		if nc.IsConnected() {
			t.Error("the client has not noticed within six minutes")
		}
	})
}
