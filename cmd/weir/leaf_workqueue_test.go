//go:build unix

package main

import (
	"context"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/soak"
)

// TestWorkQueueAcrossALeafConnection drains a work queue of the hub into a mirror on the spoke, which is replaced on the way.
func TestWorkQueueAcrossALeafConnection(t *testing.T) {
	soak.Only(t, soak.Timing)
	inAllPairs(t, func(t *testing.T, weirHub, weirSpoke bool) {
		t.Parallel() // acknowledgements wait for a heartbeat
		hub := startLeafServer(t, weirHub, hubConfig+"jetstream { domain: hub }", "")
		h := hub.client("")
		js := must(jetstream.New(h, jetstream.WithDefaultTimeout(patience)))(t)
		queue := must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy}))(t)
		// The second spoke finds the durable consumer of the first, and asks for another start, as after a reconnect.
		for _, start := range []uint64{1, 4} {
			for range 3 {
				must(js.Publish(t.Context(), "Q", nil))(t)
			}
			spoke := startLeafServer(t, weirSpoke, spokeConfig+"jetstream { domain: spoke }", "", hub.port("leaf"), "")
			s := spoke.client("")
			barrier(t, h, s)
			config := jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "Q", Domain: "hub", OptStartSeq: start}}
			mirror := must(must(jetstream.New(s, jetstream.WithDefaultTimeout(patience)))(t).CreateStream(t.Context(), config))(t)
			awaitCondition(t, func(context.Context) error {
				q, m := must(queue.Info(t.Context()))(t), must(mirror.Info(t.Context()))(t)
				if q.State.Msgs != 0 || q.State.Consumers != 1 || m.State.Msgs != 3 || m.State.FirstSeq != start {
					return fmt.Errorf("queue %+v, mirror %+v", q.State, m.State)
				}
				return nil
			})
			spoke.stop()
			hub.links(0)
		}
	})
}
