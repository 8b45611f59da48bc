package features

import (
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// inactivity checks the inactive threshold of a pull consumer without acks. A request waits for longer than the threshold before it
// gets a message. The consumer must then last for the whole threshold, and be deleted eventually.
type inactivity struct {
	client    scenario.Client
	stream    string
	threshold int64
	// keptUntil is the time before which the consumer must exist; 0 if no message has arrived in time to tell.
	keptUntil int64
}

// inactivitySteps returns the steps of the check, on a stream of its own.
func inactivitySteps(client scenario.Client, p *plan.Plan, r *keyed.Rand) []func(func()) {
	in := &inactivity{client: client, stream: "INACTIVE", threshold: millis(r.Between(500, 1500))}
	wait := in.threshold * int64(r.Between(100, 300)) / 100
	return []func(func()){
		ensureStream(client, p, in.stream, ""),
		ensure(client, "CONSUMER.CREATE."+in.stream+".c",
			`{"stream_name":%q,"config":{"name":"c","ack_policy":"none","inactive_threshold":%d}}`, in.stream, in.threshold),
		func(done func()) { in.pull(wait, done) },
		in.awaitDeletion,
	}
}

// pull sends a request, and publishes a message for it after wait nanoseconds.
func (in *inactivity) pull(wait int64, done func()) {
	publishAt := in.client.Now() + wait
	in.client.At(publishAt, func() {
		in.client.WhenReady(func() { in.client.Publish(scenario.Request{Subject: in.stream + ".x"}) })
	})
	in.client.Pull(scenario.Pull{Consumer: in.stream + ".c", Inbox: "_B.i", Batch: 1, ExpiresNanos: wait + in.threshold,
		Each: func(*scenario.Answer) {
			// A slow delivery may have been overtaken by the deletion. The margin allows for clocks that run fast.
			if in.client.Now() < publishAt+in.threshold/4 {
				in.keptUntil = publishAt + in.threshold*9/10
			}
		}}, func(*scenario.Answer) { done() })
}

// awaitDeletion asks for the consumer until it is gone.
func (in *inactivity) awaitDeletion(done func()) {
	in.client.Ask(scenario.Request{Subject: "$JS.API.CONSUMER.INFO." + in.stream + ".c"}, func(a *scenario.Answer) {
		if result, ok := ackOf(a); !ok || result.Error == nil || result.Error.ErrCode != consumerNotFound {
			if !in.client.Rotten() {
				in.client.At(in.client.Now()+in.threshold/4, func() { in.awaitDeletion(done) })
			}
			return
		}
		if early := in.keptUntil - in.client.Now(); early > 0 {
			in.client.Wrong("inactive-early", "%s: the consumer was deleted at least %d ms before its inactive threshold had passed since a delivery",
				in.stream, early/1_000_000)
		}
		done()
	})
}
