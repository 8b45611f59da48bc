package integration

import (
	"slices"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
)

// A leader may hand over while it reads the message of a recorded delivery from its disk. The next leader sends that message at once, but
// not the one before it, which the worker has.
func TestHandoverDuringAReadDelaysNoMessage(t *testing.T) {
	const request = `{"batch":5}`
	for _, worker := range []struct {
		name string
		pull func(f *failover)
	}{
		{"at a follower", func(f *failover) { f.pull(request) }},
		{"at the leader", func(f *failover) {
			f.rigs[f.origin].send(failoverClient, "UNSUB 1\r\n")
			f.origin = f.leader
			f.connectClient()
			f.pull(request)
		}},
		{"moved from a restarted server", func(f *failover) {
			f.pull(request)
			left := f.moveWorker()
			f.kill(left)
			f.restart(left)
			f.run(20)
		}},
	} {
		t.Run(worker.name, func(t *testing.T) {
			uncached := func(config *engine.Config) { config.JetStream.CacheBytes, config.JetStream.BlockBytes = 1, 16<<10 }
			f := newFailoverOn(newClusterOf(t, 3, uncached), `,"max_ack_pending":2`)
			worker.pull(f)
			f.store("a", "b")
			f.expectReceived("a", "b")

			leader := f.rigs[f.leader]
			leader.delays = func(done *event.Completion) bool { return done.Kind == event.Fetch }
			f.store("c")
			for range 8 {
				f.store(strings.Repeat("x", 64<<10)) // these push c out of memory
			}
			f.run(5)
			f.pub(f.ackSubjects[0], "", "")
			f.run(1)
			f.expectReceived()
			if delivered := f.consumerInfo().Delivered.Stream; delivered != 3 {
				t.Fatalf("the last recorded delivery is of message %d, want 3", delivered)
			}

			leader.node.Step(event.Input{Kind: event.Leave})
			f.finish()
			f.pull(request)
			f.run(5)

			// A request that no server keeps ends with its leader.
			isStatus := func(got string) bool { return strings.HasPrefix(got, "409 Leadership Change") }
			if got := slices.DeleteFunc(f.received(), isStatus); !slices.Equal(got, []string{"c"}) {
				t.Errorf("the worker got %q, want only c", got)
			}
		})
	}
}
