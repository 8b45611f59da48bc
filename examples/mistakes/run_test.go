package mistakes

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

// An application makes up to 20 requests, at a pace that spreads them over the window of the faults.
const (
	window = 10 * time.Second
	pace   = 500 * time.Millisecond
)

// run is one case of a property.
type run struct {
	ctx      context.Context
	cluster  *weirtest.Cluster
	js       jetstream.JetStream
	faults   weirtest.Schedule
	requests int
}

func (r run) createStream(name string) jetstream.Stream {
	return must(r.js.CreateStream(r.ctx, jetstream.StreamConfig{Name: name, Replicas: *servers, Duplicates: time.Hour}))
}

// underFaults makes the requests while the faults happen. Each gets a name such as "order-1".
func (r run) underFaults(noun string, request func(name string)) {
	r.cluster.Play(r.faults)
	for n := range r.requests {
		request(fmt.Sprint(noun, "-", n+1))
		time.Sleep(pace)
	}
	r.cluster.Heal()
}

// work sends jobs to a worker with a connection of its own, and returns when the worker has finished them all.
func (r run) work(handle func(jetstream.JetStream, jetstream.Msg) error) {
	jobs := must(r.createStream("JOBS").CreateConsumer(r.ctx, jetstream.ConsumerConfig{Durable: "worker", AckWait: 10 * time.Second}))
	js := must(jetstream.New(r.cluster.Connect()))
	worker := must(must(js.Consumer(r.ctx, "JOBS", "worker")).Consume(func(job jetstream.Msg) {
		time.Sleep(20 * time.Millisecond)
		_ = handle(js, job) // a job without an ack is delivered again
	}))
	defer func() {
		closed := worker.Closed()
		worker.Stop()
		<-closed
	}()

	r.underFaults("job", func(job string) { check(Send(r.ctx, r.js, "JOBS", job)) })
	check(retry(r.ctx, func() error {
		info, err := jobs.Info(r.ctx)
		if err != nil {
			return err
		}
		return equal("unfinished jobs", int(info.NumPending)+info.NumAckPending, 0)
	}))
}

// stored returns the number of messages in a stream.
func (r run) stored(stream jetstream.Stream) int {
	check(retry(r.ctx, func() error {
		_, err := stream.Info(r.ctx)
		return err
	}))
	return int(stream.CachedInfo().State.Msgs)
}

func equal(what string, got, want int) error {
	if got != want {
		return fmt.Errorf("%s: %d, want %d", what, got, want)
	}
	return nil
}

// check fails the case for an error that is not the mistake under test.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[V any](v V, err error) V {
	check(err)
	return v
}
