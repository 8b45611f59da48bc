package weirtest_test

import (
	"fmt"
	"path"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

// seen are the digests of runs by their seeds. With -count, all rounds are compared.
var seen = map[string]uint64{}

// TestSameSeedGivesTheSameRun has several clients at work during faults, again and again, and compares all that they have sent.
func TestSameSeedGivesTheSameRun(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	const seeds, rounds = 2, 3
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			weirtest.Simulate(t, seeds, func(t *testing.T, c *weirtest.Cluster) {
				work(t, c)
				seed, digest := path.Base(t.Name()), c.Digest()
				if was, known := seen[seed]; known && was != digest {
					t.Errorf("%s went otherwise than before", seed)
				}
				seen[seed] = digest
			}, weirtest.Servers(3))
		})
	}
	if len(seen) != seeds || seen["seed=0"] == seen["seed=1"] {
		t.Errorf("the seeds gave %v", seen)
	}
}

// work is a minute of publishing, consuming and watching while one thing after the other fails.
func work(t *testing.T, c *weirtest.Cluster) {
	js := connect(t, c, 3)
	kv, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "STATE", Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := kv.WatchAll(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = watcher.Stop() }()
	for range 3 {
		js, err := jetstream.New(c.Connect())
		if err != nil {
			t.Fatal(err)
		}
		config := jetstream.ConsumerConfig{Durable: "WORKERS", AckWait: 2 * time.Second}
		consumer, err := js.CreateOrUpdateConsumer(t.Context(), "ORDERS", config)
		if err != nil {
			t.Fatal(err)
		}
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			time.Sleep(10 * time.Millisecond)
			_ = m.Ack() // it comes again otherwise
		})
		if err != nil {
			t.Fatal(err)
		}
		defer consuming.Stop()
	}
	c.Play(c.RandomFaults(time.Minute))
	for i := range 100 {
		_, _ = js.Publish(t.Context(), "orders.new", nil) // faults are in force
		_, _ = kv.PutString(t.Context(), fmt.Sprint("key", i%7), "x")
		time.Sleep(500 * time.Millisecond)
	}
	c.Heal()
}
