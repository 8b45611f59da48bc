package weirtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

// fetcher asks for one message, and returns how many it has got.
type fetcher func() (int, error)

// fetchersWithHeartbeats are the ways in which nats.go fetches with heartbeats. The old API stays subscribed between its fetches.
var fetchersWithHeartbeats = []struct {
	name    string
	prepare func(*outageReader) fetcher
}{
	{"Fetch", func(r *outageReader) fetcher {
		consumer := r.consumer()
		return func() (int, error) {
			batch, err := consumer.Fetch(1)
			if err != nil {
				return 0, err
			}
			return drain(batch.Messages()), batch.Error()
		}
	}},
	{"old Fetch", func(r *outageReader) fetcher {
		sub := r.oldPullSubscription()
		return func() (int, error) {
			batch, err := sub.Fetch(1, nats.PullHeartbeat(2*time.Second))
			return len(batch), err
		}
	}},
	{"old Fetch with a context", func(r *outageReader) fetcher {
		sub := r.oldPullSubscription()
		return func() (int, error) {
			ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
			defer cancel()
			batch, err := sub.Fetch(1, nats.PullHeartbeat(2*time.Second), nats.Context(ctx))
			return len(batch), err
		}
	}},
	{"old FetchBatch", func(r *outageReader) fetcher {
		sub := r.oldPullSubscription()
		return func() (int, error) {
			batch, err := sub.FetchBatch(1, nats.PullHeartbeat(time.Second))
			if err != nil {
				return 0, err
			}
			return drain(batch.Messages()), batch.Error()
		}
	}},
}

func drain[M any](messages <-chan M) (count int) {
	for range messages {
		count++
	}
	return count
}

func TestFetchesWithHeartbeatsFailOnlyDuringAnOutage(t *testing.T) {
	gate.Only(t, "runs several clusters through outages")
	for _, kind := range outageKinds {
		if !kind.silent {
			t.Run(kind.name, func(t *testing.T) {
				weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) { fetchThroughOutage(t, c, kind) }, weirtest.Servers(3))
			})
		}
	}
}

func fetchThroughOutage(t *testing.T, c *weirtest.Cluster, kind outageKind) {
	const (
		// lead is so long that the old API's timeout comes before its second missed heartbeat.
		lead = 2500 * time.Millisecond
		// A waiting fetch fails when the server knows of the outage, and a new one after the wait for an election.
		waitingBound = 2 * time.Second
		newBound     = 4100 * time.Millisecond
	)
	o := newOutageRun(t, c, kind)
	var fetchers []fetcher
	for _, way := range fetchersWithHeartbeats {
		fetchers = append(fetchers, way.prepare(o.addReader()))
	}

	healing := make(chan struct{})
	for i, fetch := range fetchers {
		name := fetchersWithHeartbeats[i].name
		o.readers[i].loops.Go(func() {
			since := time.Now().Add(lead)
			for _, bound := range []time.Duration{waitingBound, newBound} {
				_, err := fetch()
				took := time.Since(since)
				t.Logf("%s ends after %v with %v", name, took.Round(100*time.Millisecond), err)
				if !errors.Is(err, nats.ErrNoResponders) || took > bound {
					t.Errorf("%s: want no responders within %v", name, bound)
				}
				since = time.Now()
			}

			// The failed requests must neither take the message nor end this fetch.
			<-healing
			if count, err := fetch(); count != 1 || err != nil {
				t.Errorf("after the outage, %s gets %d messages and the error %v", name, count, err)
			}
		})
	}
	time.Sleep(lead)
	kind.begin(c, o.home)
	time.Sleep(waitingBound + newBound)
	c.Heal()
	close(healing)
	o.publish(2, 0)

	for i, r := range o.readers {
		r.loops.Wait()
		if delivered := r.delivered(); delivered != 1 {
			t.Errorf("%s has caused %d deliveries, want 1", fetchersWithHeartbeats[i].name, delivered)
		}
	}
}

// A worker that sleeps after ErrNoHeartbeat has written its request off. One that polls notices no missed heartbeats, and still counts on
// its request. The server can tell them apart only by waiting for the sleeper's next request.
func TestOutageEndsWhileAWorkerSleeps(t *testing.T) {
	gate.Only(t, "runs several clusters through outages")
	for _, kind := range outageKinds[:2] {
		t.Run(kind.name, func(t *testing.T) {
			weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) { sleepThroughRecovery(t, c, kind) }, weirtest.Servers(3))
		})
	}
}

func sleepThroughRecovery(t *testing.T, c *weirtest.Cluster, kind outageKind) {
	const batch, sleep = 4, 10 * time.Second
	o := newOutageRun(t, c, kind)
	poller, sleeper := o.addReader(), o.addReader()
	poller.messages(jetstream.NextMaxWait(3 * time.Second))
	iterator, err := sleeper.consumer().Messages(jetstream.PullMaxMessages(batch))
	sleeper.must(err)
	defer iterator.Stop()

	results := make(chan error, 2)
	sleeper.loops.Go(func() {
		_, err := iterator.Next()
		results <- err
		time.Sleep(sleep)
		_, err = iterator.Next()
		results <- err
	})
	time.Sleep(5 * time.Second)
	kind.begin(c, o.home)
	if err := <-results; !errors.Is(err, jetstream.ErrNoHeartbeat) {
		t.Errorf("the worker sees the error %v, want %v", err, jetstream.ErrNoHeartbeat)
	}
	c.Heal()
	o.publish(3*batch, 0)
	sleeper.must(<-results)
	time.Sleep(time.Second)

	if held := sleeper.delivered(); held != batch {
		t.Errorf("the worker that has slept has got %d messages, want %d", held, batch)
	}
	if got := poller.delivered(); got != o.published {
		t.Errorf("the worker that polls has got %d of %d messages", got, o.published)
	}
}
