//go:build unix

package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/testbed"
)

// counter counts requests by outcome.
type counter struct {
	mu     sync.Mutex
	counts map[string]int
}

// note counts the end of a request. Without an error it is a success.
func (c *counter) note(what string, err error) {
	if err != nil {
		what += ": " + err.Error()
	}
	c.mu.Lock()
	c.counts[what]++
	c.mu.Unlock()
}

// load is a set of running clients. Each publishes, and reads and writes a key, sequentially.
type load struct {
	counter
	stop context.CancelFunc
	done sync.WaitGroup

	acked sync.Map // uint64, the sequences of acknowledgements
	// slowest is the longest time that a publish took, whatever its outcome. counter.mu guards it.
	slowest time.Duration
}

// The names of successful outcomes.
const (
	published = "messages published"
	got       = "keys read"
	put       = "keys written"
)

// moving is the suffix for outcomes of requests that timed out or failed in the client while it was switching servers.
const moving = ", while the client changed its server"

// startLoad starts clients that know all servers. The stream S and the bucket B must exist.
func startLoad(ctx context.Context, o *Options, cluster *testbed.Cluster) (*load, error) {
	c := &load{counter: counter{counts: map[string]int{}}}
	ctx, c.stop = context.WithCancel(ctx)
	for i := range o.Clients {
		nc, err := nats.Connect(cluster.URLs(), append([]nats.Option{nats.MaxReconnects(-1), nats.Name(fmt.Sprintf("client %d", i))}, o.login...)...)
		if err != nil {
			return c, err
		}
		js, err := jetstream.New(nc)
		if err != nil {
			return c, err
		}
		bucket, err := js.KeyValue(ctx, "B")
		if err != nil {
			return c, err
		}
		key := fmt.Sprintf("key%d", i)
		if _, err := bucket.PutString(ctx, key, "0"); err != nil {
			return c, err
		}
		c.done.Go(func() {
			defer nc.Close()
			w := worker{c, nc, js, bucket, key}
			for n := 0; ctx.Err() == nil; n++ {
				w.work(n)
			}
		})
	}
	return c, nil
}

// worker is one client at work.
type worker struct {
	*load
	nc     *nats.Conn
	js     jetstream.JetStream
	bucket jetstream.KeyValue
	key    string
}

// work makes one request of each kind.
func (w *worker) work(n int) {
	w.request(published, func(ctx context.Context) error {
		ack, err := w.js.Publish(ctx, "s."+w.key, []byte(w.key), jetstream.WithRetryAttempts(0))
		if err == nil {
			w.acked.Store(ack.Sequence, w.key)
		}
		return err
	})
	w.request(got, func(ctx context.Context) error {
		_, err := w.bucket.Get(ctx, w.key)
		return err
	})
	if n%4 == 0 {
		w.request(put, func(ctx context.Context) error {
			_, err := w.bucket.PutString(ctx, w.key, fmt.Sprint(n))
			return err
		})
	}
}

// request counts the outcome of one request. Server errors and missing answers are counted by name, separately if the client had to switch
// servers meanwhile.
func (w *worker) request(what string, f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestMax)
	defer cancel()
	before := w.nc.Stats().Reconnects
	begin := time.Now()
	err := f(ctx)
	if took := time.Since(begin); what == published {
		w.mu.Lock()
		w.slowest = max(w.slowest, took)
		w.mu.Unlock()
	}
	if err != nil && w.nc.Stats().Reconnects != before {
		err = fmt.Errorf("%w%s", err, moving)
	}
	w.note(what, err)
}

// finish stops the clients and returns the counts.
func (c *load) finish() map[string]int {
	c.stop()
	c.done.Wait()
	return c.counts
}

// withJetStream calls f with a new connection, and readyMax for its work.
func withJetStream(ctx context.Context, url string, f func(context.Context, jetstream.JetStream) error, options ...nats.Option) error {
	nc, err := nats.Connect(url, options...)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	return f(ctx, js)
}

// prepare makes the stream and the bucket on a cluster that has just been founded.
func prepare(ctx context.Context, cluster *testbed.Cluster, replicas int, options ...nats.Option) error {
	return withJetStream(ctx, cluster.URLs(), func(ctx context.Context, js jetstream.JetStream) error {
		return testbed.Retry(ctx, func(ctx context.Context) error { // a new cluster has no catalog yet
			if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: replicas}); err != nil {
				return err
			}
			_, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: replicas})
			return err
		})
	}, options...)
}

// lost counts the acknowledged messages that the stream does not hold.
func (c *load) lost(ctx context.Context, cluster *testbed.Cluster) (lost int, err error) {
	err = withJetStream(ctx, cluster.URLs(), func(ctx context.Context, js jetstream.JetStream) error {
		stream, err := js.Stream(ctx, "S")
		if err != nil {
			return err
		}
		info, err := stream.Info(ctx, jetstream.WithDeletedDetails(true))
		if err != nil {
			return err
		}
		missing := map[uint64]bool{}
		for _, seq := range info.State.Deleted {
			missing[seq] = true
		}
		c.acked.Range(func(seq, _ any) bool {
			if n := seq.(uint64); n > info.State.LastSeq || missing[n] {
				lost++
			}
			return true
		})
		return nil
	})
	return lost, err
}

// pollEvery is the time between two looks at whether something is ready.
const pollEvery = 20 * time.Millisecond
