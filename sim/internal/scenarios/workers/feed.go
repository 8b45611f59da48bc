package workers

import (
	"fmt"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// A worker that is fast enough for a stream must not miss a message because the disks are slow. The feed is a stream that keeps its messages
// only briefly, and gets several of its worker's batches during each sync. A worker whose every fetch waits for a sync falls off its end.

const (
	feed = "FEED"
	// feedSync is about how long a sync takes meanwhile. The feed gets a batch every feedEvery, and keeps its messages for feedKeeps.
	feedSync  = 40 * millisecond
	feedEvery = 10 * millisecond
	feedKeeps = second
	feedBatch = 2
	// feedBatches is enough for a worker to fall behind by twice what the feed keeps, if it gets one batch for each sync.
	feedBatches = 270
)

// runFeed publishes to the feed while one worker reads it. Random faults could leave any worker behind, so those runs have no feed.
func (r *run) runFeed(done func()) {
	if r.HasFaults() {
		done()
		return
	}

	limit := fmt.Sprintf(`"max_age":%d`, feedKeeps)
	if r.rand.Chance(500) {
		limit = fmt.Sprintf(`"max_msgs":%d`, feedKeeps/feedEvery*feedBatch)
	}
	config := fmt.Sprintf(`{"name":%q,"num_replicas":%d,%s}`, feed, r.Plan.SafeReplicas(), limit)
	consumer := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"live","ack_policy":"explicit"}}`, feed)
	steps := []func(func()){r.requestStep("STREAM.CREATE."+feed, config), r.requestStep("CONSUMER.CREATE."+feed+".live", consumer)}

	// The case may have left a server down or cut off.
	r.At(max(r.World.Now(), r.disturbedAt+2*cutOffMillis*millisecond), func() {
		scenario.InTurn(steps, func() {
			sync := (r.Plan.Disk.SyncMinMicros + r.Plan.Disk.SyncMeanMicros) * 1000
			r.World.Inject(plan.Fault{
				Kind: plan.FaultSlow, Nodes: 1<<r.World.Machines() - 1, N: feedSync / sync, DurMillis: feedBatches * feedEvery / millisecond,
			})
			r.publishToFeed(feedBatches)
			r.readFeed(r.Connect(""), 1, done)
		})
	})
}

func (r *run) publishToFeed(batches int) {
	for range feedBatch {
		r.admin.Publish(scenario.Request{Subject: feed, Body: []byte("job")})
	}
	if batches > 1 {
		r.At(r.World.Now()+feedEvery, func() { r.publishToFeed(batches - 1) })
	}
}

// readFeed fetches the messages from a sequence on.
func (r *run) readFeed(worker scenario.Client, next uint64, done func()) {
	missed := false
	pull := scenario.Pull{Consumer: feed + ".live", Inbox: "_W.f", Batch: feedBatch, ExpiresNanos: second}
	pull.Each = func(m *scenario.Answer) {
		d, _ := response.ParseDelivery(m.Reply)
		missed = missed || d.StreamSeq != next
		next++
		worker.Respond(m, "+ACK")
	}

	wanted := next
	worker.Pull(pull, func(*scenario.Answer) {
		switch {
		case missed || next == wanted:
			r.Wrong("worker-left-behind", "a worker that fetches without a pause has missed messages of %s from %d on", feed, wanted)
			done()
		case next > feedBatches*feedBatch:
			done()
		default:
			r.readFeed(worker, next, done)
		}
	})
}
