package weirtest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
	"weir/spec/soak"
)

// connect returns the JetStream of a cluster, with a stream ORDERS on all servers.
func connect(t *testing.T, c *weirtest.Cluster, replicas int) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(c.Connect(), jetstream.WithDefaultTimeout(time.Minute)) // a busy machine is no failure
	if err != nil {
		t.Fatal(err)
	}
	config := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: replicas}
	if _, err := js.CreateStream(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	return js
}

func fill(t *testing.T, js jetstream.JetStream, n int) {
	t.Helper()
	for i := range n {
		if _, err := js.Publish(t.Context(), "orders.new", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
}

func messages(t *testing.T, js jetstream.JetStream) uint64 {
	t.Helper()
	s, err := js.Stream(t.Context(), "ORDERS")
	if err != nil {
		t.Fatal(err)
	}
	return s.CachedInfo().State.Msgs
}

// both runs a test in real and in virtual time.
func both(t *testing.T, test func(t *testing.T)) {
	t.Run("real", func(t *testing.T) {
		soak.Only(t, soak.Elections)
		test(t)
	})
	t.Run("virtual", func(t *testing.T) { synctest.Test(t, test) })
}

func TestAcknowledgedMessagesSurviveAPowerCut(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			both(t, func(t *testing.T) {
				c := weirtest.Start(t, weirtest.Servers(servers))
				js := connect(t, c, servers)
				fill(t, js, 100)
				c.PowerCut()
				if n := messages(t, js); n != 100 {
					t.Errorf("%d messages are left of 100", n)
				}
			})
		})
	}
}

func TestLazySyncLosesAcknowledgedMessages(t *testing.T) {
	weirtest.Simulate(t, 4, func(t *testing.T, c *weirtest.Cluster) {
		js := connect(t, c, 3)
		fill(t, js, 100)
		c.PowerCut()
		s, err := js.Stream(t.Context(), "ORDERS")
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if n := s.CachedInfo().State.Msgs; n == 100 {
			t.Error("no message was lost")
		}
	}, weirtest.Servers(3), weirtest.LazySync(2*time.Minute))
}

// TestEachFaultIsSurvived publishes through another server while something happens to the one that leads the stream, and looks whether what
// was acknowledged is there afterwards.
func TestEachFaultIsSurvived(t *testing.T) {
	for kind, inject := range map[string]func(c *weirtest.Cluster, leader int){ // order-free: each by itself
		"power off":         func(c *weirtest.Cluster, _ int) { c.KillLeader("ORDERS") },
		"pause":             func(c *weirtest.Cluster, leader int) { c.Pause(leader) },
		"partition":         func(c *weirtest.Cluster, leader int) { c.Partition(leader) },
		"partition one way": func(c *weirtest.Cluster, leader int) { c.PartitionOneWay(leader) },
		"slow disk":         func(c *weirtest.Cluster, leader int) { c.SlowDisk(100*time.Millisecond, leader) },
		"hung disk":         func(c *weirtest.Cluster, leader int) { c.HungDisk(leader) },
		"disk full":         func(c *weirtest.Cluster, leader int) { c.DiskFull(leader) },
		"disconnect":        func(c *weirtest.Cluster, _ int) { c.Disconnect() },
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := weirtest.Start(t, weirtest.Servers(3))
				connect(t, c, 3)
				leader := c.Leader("ORDERS")
				nc, err := nats.Connect(c.URL((leader+1)%3), c.Options()...)
				if err != nil {
					t.Fatal(err)
				}
				defer nc.Close()
				js, err := jetstream.New(nc)
				if err != nil {
					t.Fatal(err)
				}
				acked := 0
				inject(c, leader)
				for range 20 {
					if _, err := js.Publish(t.Context(), "orders.new", nil); err == nil {
						acked++
					}
				}
				c.Heal()
				if n := messages(t, js); n < uint64(acked) || acked < 15 {
					t.Errorf("%d messages are left, %d were acknowledged", n, acked)
				}
			})
		})
	}
}

func TestNewClusterCanLoseAServerAtOnce(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		c.PowerOff(2)
		time.Sleep(10 * time.Second) // that server may have been the leader
		fill(t, connect(t, c, 1), 1)
	}, weirtest.Servers(3))
}

func TestFullDiskRefusesMessages(t *testing.T) {
	both(t, func(t *testing.T) {
		c := weirtest.Start(t)
		js := connect(t, c, 1)
		fill(t, js, 1)
		c.DiskFull()
		brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := js.Publish(brief, "orders.new", nil); err == nil {
			t.Error("a message was stored on a full disk")
		}
		var refused *jetstream.APIError
		if _, err := js.Publish(t.Context(), "orders.new", nil); !errors.As(err, &refused) {
			t.Errorf("the next message was not refused: %v", err)
		}
		c.PowerCut()
		c.Heal()
		fill(t, js, 1)
		if n := messages(t, js); n != 2 {
			t.Errorf("%d messages are left of 2", n)
		}
	})
}

func TestFaultsOfASchedule(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	weirtest.Simulate(t, 3, func(t *testing.T, c *weirtest.Cluster) {
		js := connect(t, c, 3)
		c.Play(c.RandomFaults(time.Minute))
		acked := 0
		for range 1000 {
			if _, err := js.Publish(t.Context(), "orders.new", nil); err == nil {
				acked++
			}
			time.Sleep(50 * time.Millisecond)
		}
		c.Heal()
		if n := messages(t, js); n < uint64(acked) {
			t.Errorf("%d messages are left of %d", n, acked)
		}
	}, weirtest.Servers(3))
}

// TestManualShowsATestThatPasses compares the manual with the test in orders_test.go.
func TestManualShowsATestThatPasses(t *testing.T) {
	manual, err := os.ReadFile("../../docs/testing-applications.md")
	if err != nil {
		t.Fatal(err)
	}
	test, err := os.ReadFile("orders_test.go")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(string(test), "package weirtest_test", "package orders", 1)
	if !strings.Contains(string(manual), "```go\n"+want+"```\n") {
		t.Error("the manual does not show orders_test.go as it is")
	}
}
