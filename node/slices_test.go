package node_test

import (
	"strings"
	"testing"

	"weir/node/event"
	"weir/node/monitor"
	"weir/node/route"
	"weir/transport/wire"
)

// TestNoStepEndsAllOfManySubscriptions ends a client with many subscriptions. It gets nothing more, others are served between the slices
// in which its subscriptions are removed, and in the end nothing of them is left.
func TestNoStepEndsAllOfManySubscriptions(t *testing.T) {
	r := newRig(t, nil)
	count := func() int { return r.node.Engine().Snapshot(r.now, monitor.Want{}).Subscriptions.Count }
	r.open(1, `"name":"many"`)
	r.open(2, `"name":"other","headers":true,"no_responders":true`)
	r.send(2, "SUB in 1\r\n")
	own := count()
	const many = 5*route.RemovedMax + 1
	for i := range many {
		r.send(1, "SUB a "+itoa(i)+"\r\n")
	}
	r.read(1)
	r.node.Step(event.Input{Kind: event.Closed, Conn: 1, Reason: wire.ClientClosed})
	steps, before := 0, own+many
	for ; count() > own; steps++ {
		if removed := before - count(); removed > route.RemovedMax {
			t.Fatalf("one step removed %d subscriptions", removed)
		}
		before = count()
		if r.pub(2, "a", "in", ""); !strings.Contains(r.read(2), "503") {
			t.Fatalf("after %d steps a client that is gone takes a request", steps)
		}
		r.now.Mono += 1e6
		r.node.Step(event.Input{Kind: event.Woke})
	}
	if steps < many/route.RemovedMax || r.read(1) != "" {
		t.Errorf("%d subscriptions were removed in %d steps", many, steps)
	}
}

// TestLargeMessagesAreReadInSlices asks for a large message many times at once. One step answers a few requests, and later ones the rest.
func TestLargeMessagesAreReadInSlices(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true,"no_responders":true`)
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S","subjects":["s"]}`)
	r.pub(1, "s", "in", strings.Repeat("x", 100_000))
	r.read(1)
	const requests, subject = 40, "$JS.API.STREAM.MSG.GET.S"
	answers, steps := 0, 0
	r.send(1, strings.Repeat("PUB "+subject+" in 9\r\n{\"seq\":1}\r\n", requests))
	for ; answers < requests; steps++ {
		now := strings.Count(r.read(1), "io.nats.jetstream.api.v1.stream_msg_get_response")
		if answers += now; now > 2 || steps > 10*requests {
			t.Fatalf("step %d gave %d answers, %d in all", steps, now, answers)
		}
		r.now.Mono += 10e6
		r.node.Step(event.Input{Kind: event.Woke})
		r.settle()
	}
}

func TestFilteredPurgeSearchesInSlices(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S","subjects":["s.>"],"storage":"memory"}`)
	for i := range 60_000 {
		r.pub(1, "s."+itoa(i)+"."+itoa(i%1000), "", "")
	}
	r.send(1, "SUB in 1\r\n")
	r.pub(1, "$JS.API.STREAM.PURGE.S", "in", `{"filter":"s.*.7"}`)
	r.pub(1, "s.0.7", "", "") // behind the search
	if got, steps := r.awaitAnswer(); !strings.Contains(got, `"purged":61`) || steps == 0 {
		t.Errorf("after %d steps: %q", steps, got)
	}
}
