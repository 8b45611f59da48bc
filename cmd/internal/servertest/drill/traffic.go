//go:build unix

package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// The stream and the bucket of all drills. The stream captures the subjects that begin with subjectPrefix.
const (
	streamName    = "S"
	subjectPrefix = "s."
	bucketName    = "B"
)

// The names of successful outcomes.
const (
	published = "messages published"
	got       = "keys read"
	put       = "keys written"
	readBack  = "acknowledged messages read back"
)

// Suffixes of the names of failures.
const (
	// moving marks requests that timed out or failed in the client while it was switching servers.
	moving = ", while the client changed its server"
	// allowed marks those of interruptible traffic.
	allowed = ", as the fault allows"
)

// traffic describes clients that each publish, and read and write a key, one request after the other.
type traffic struct {
	clients int
	// pause is the time between two turns of a client.
	pause time.Duration
	// interruptible says that the fault may fail requests. What was acknowledged has to be kept all the same.
	interruptible bool
}

// lightPause leaves most of the machine to a drill that measures something else.
const lightPause = 20 * time.Millisecond

// warmUpTurns is how many turns all clients take together before a fault, so that there is always something to lose.
const warmUpTurns = 64

// underLoad runs the faults while clients that know all servers are at work.
func (r *run) underLoad(ctx context.Context, t traffic, faults func() error) error {
	var workers []*worker
	for i := range t.clients {
		client, err := r.connect(r.cluster.URLs())
		if err != nil {
			return err
		}
		defer client.Close()

		bucket, err := client.JS.KeyValue(ctx, bucketName)
		if err != nil {
			return fmt.Errorf("open bucket %s: %w", bucketName, err)
		}
		workers = append(workers, &worker{Client: client, run: r, traffic: t, bucket: bucket, key: fmt.Sprintf("key%d", i)})
	}

	var warming, working sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer working.Wait()
	defer stop()

	warming.Add(len(workers))
	for _, w := range workers {
		working.Go(func() {
			for w.turns*t.clients < warmUpTurns && ctx.Err() == nil {
				w.takeTurn(ctx)
			}
			warming.Done()

			for ctx.Err() == nil {
				w.takeTurn(ctx)
				testbed.Sleep(ctx, max(t.pause, r.brake()))
			}
		})
	}
	warming.Wait()
	return faults()
}

// brakeOps is the number of operations after which clients begin to pause, and by which each doubling of the pause follows the last.
const brakeOps = 250_000

// brake returns the pause that keeps the history of a long drill within memory: it then grows with the logarithm of the time.
func (r *run) brake() time.Duration {
	doublings := len(r.log.Ops()) / brakeOps
	if doublings == 0 {
		return 0
	}

	r.braking.Do(func() {
		r.say("%d operations are recorded; the clients slow down so that the history fits in memory", brakeOps)
	})
	return time.Millisecond << doublings
}

// worker is one client of the traffic.
type worker struct {
	*record.Client
	traffic
	run    *run
	bucket jetstream.KeyValue
	key    string
	turns  int
}

// takeTurn makes one request of each kind, but writes the key only now and then.
func (w *worker) takeTurn(ctx context.Context) {
	w.request(ctx, published, func(ctx context.Context) error { return publish(ctx, w.Client, w.key) })
	if w.turns%4 == 0 {
		w.request(ctx, put, func(ctx context.Context) error { return w.Put(ctx, w.bucket, w.key, 0) })
	}
	w.request(ctx, got, func(ctx context.Context) error { return w.Get(ctx, w.bucket, w.key) })
	w.turns++
}

// publish publishes one small message to the stream.
func publish(ctx context.Context, c *record.Client, name string) error {
	_, err := c.Publish(ctx, record.Message{Stream: streamName, Subject: subjectPrefix + name})
	return err
}

// request counts the outcome of one request. Only interruptible traffic abandons it when ctx ends.
func (w *worker) request(ctx context.Context, what string, send func(context.Context) error) {
	if !w.interruptible {
		ctx = context.WithoutCancel(ctx)
	}
	limit, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()

	conn := w.JS.Conn()
	reconnects := conn.Stats().Reconnects
	err := send(limit)
	moved := conn.Stats().Reconnects != reconnects
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return
	case w.interruptible:
		err = fmt.Errorf("%w%s", err, allowed)
	case moved:
		err = fmt.Errorf("%w%s", err, moving)
	}
	w.run.count(what, err)
}
