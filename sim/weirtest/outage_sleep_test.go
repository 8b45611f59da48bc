package weirtest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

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
