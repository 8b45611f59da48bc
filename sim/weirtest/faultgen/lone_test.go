package faultgen_test

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
)

// keepHighest records the number of the newest job. Its bug is the put, which can overwrite a higher number if it arrives late.
func keepHighest(ctx context.Context, nc *nats.Conn) {
	js, _ := jetstream.New(nc)
	kv, err := js.KeyValue(ctx, "STATE")
	if err != nil {
		return
	}
	jobs, err := js.Consumer(ctx, "JOBS", "worker")
	for err == nil {
		var job jetstream.Msg
		var highest jetstream.KeyValueEntry
		if job, err = jobs.Next(); err != nil {
			return
		}
		if highest, err = kv.Get(ctx, "highest"); err == nil && number(job.Data()) > number(highest.Value()) {
			_, err = kv.Put(ctx, "highest", job.Data())
		}
		if err == nil {
			err = job.Ack()
		}
	}
}

func number(text []byte) int {
	n, _ := strconv.Atoi(string(text)) // the test has written it
	return n
}

func TestCheckFindsALostUpdateAndShowsTheLateWrite(t *testing.T) {
	gate.Only(t, "runs a property in a process of its own")
	if os.Getenv(child) == "" {
		out, err := runAsChild(t, "-rapid.checks=1000", "-rapid.shrinktime=1ms")
		want := regexp.MustCompile(`(?s)the highest job is \d, want 8.*unconditional: no answer, but it was stored as revision`)
		if err == nil || !want.MatchString(out) {
			t.Errorf("got %v:\n%s", err, out)
		}
		return
	}

	faultgen.Check(t, 3, during, rapid.Just(8), func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, jobs int) {
		ctx, js := t.Context(), must(jetstream.New(c.Connect()))
		stream := must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Replicas: 3}))
		must(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker", AckWait: 2 * time.Second, MaxAckPending: 1}))
		kv := must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "STATE", Replicas: 3}))
		must(kv.PutString(ctx, "highest", "0"))
		for n := range jobs {
			must(js.Publish(ctx, "JOBS", []byte(strconv.Itoa(n+1))))
		}

		c.Play(faults)
		time.Sleep(during / 4)
		c.Supervise("worker", keepHighest)
		time.Sleep(during)
		c.Heal()
		time.Sleep(10 * time.Second)
		if highest := number(must(kv.Get(ctx, "highest")).Value()); highest != jobs {
			t.Fatalf("the highest job is %d, want %d", highest, jobs)
		}
	})
}
