package application

import (
	"slices"
	"time"

	"weir/model/effect"
	"weir/sim/internal/network"
	"weir/spec/ident"
)

// A delivery counts towards max_deliver once it is recorded, even if a fault then keeps it from the worker. So a message can use up its
// deliveries without ever arriving. That is tolerated only if each of its deliveries can be charged to a pull request that a fault disturbed.

// recoveryTime is how long routes and elections may need after the end of a fault.
const recoveryTime = network.RouteTimeout + 5*time.Second

// period is a span of the question's clock, with both its ends.
type period struct{ from, to time.Duration }

func (p period) contains(t time.Duration) bool { return p.from <= t && t <= p.to }

// pullRequest is what the checker knows about one pull request of a worker.
type pullRequest struct {
	period
	// smooth says that the whole batch arrived, with no change of the leader.
	smooth bool
	// abandoned says that the worker stopped waiting for the answer.
	abandoned bool
	// charged counts the lost deliveries that the request has explained.
	charged int
}

// attempt identifies the first, second or a later delivery of a message. The timestamp is needed because a lost sequence is used again.
type attempt struct {
	group                 ident.Group
	consumer, seq, number uint64
	timestamp             int64
}

// handoff is the record of a delivery.
type handoff struct {
	consumerSeq uint64
	at          time.Duration
}

func (r *run) watchHandoffs() {
	r.handoffs = map[attempt]handoff{}
	r.World.Invariants.OnHandoff = func(group ident.Group, e *effect.Effect) {
		// Other replicas and restarts repeat a record. A higher consumer sequence replaces a delivery that the server has cancelled.
		a := attempt{group, e.Consumer, e.Seq, e.Deliveries, e.Time}
		if e.ConsumerSeq > r.handoffs[a].consumerSeq {
			r.handoffs[a] = handoff{e.ConsumerSeq, r.now()}
		}
	}
}

// exhaustedByFaults reports whether faults explain the loss of all deliveries of a message. Call it once for each message, oldest first.
func (r *run) exhaustedByFaults(g *group, consumerID uint64, m *message) bool {
	for n := 1; n <= g.MaxDeliver; n++ {
		h, recorded := r.handoffs[attempt{r.groupOf(g.stream), consumerID, m.seq, uint64(n), g.stream.stored[m.seq].timestamp}]
		if !recorded || !r.chargeLostDelivery(g, h.at) {
			return false
		}
	}
	return g.MaxDeliver > 0
}

// chargeLostDelivery reports whether a pull request can account for one more lost delivery, which was recorded at the given time.
func (r *run) chargeLostDelivery(g *group, at time.Duration) bool {
	// Servers that are slow or under a fault may still serve a request that its worker has given up.
	outlives := r.slowCluster() || r.underFault(period{at - g.Timeout, at})
	for _, p := range slices.Backward(g.consumer.pulls) {
		open := p.contains(at) || outlives && p.from <= at
		if open && p.charged < r.disturbances(p)*g.Batch {
			p.charged++
			return true
		}
	}
	return false
}

// disturbances returns how often a pull request may have lost a batch. That can happen repeatedly, because a new leader gets the request again.
func (r *run) disturbances(p *pullRequest) (n int) {
	for _, fault := range r.struck {
		if p.contains(fault.from) {
			n++
		}
	}
	upset := !p.smooth && r.underFault(p.period)
	tooSlow := p.abandoned && r.slowCluster()
	if upset || tooSlow {
		n++
	}
	return n
}

// slowCluster reports whether the plan's own delays act like a fault. A delivery takes several syncs and trips, and a worker waits only for
// a second after its request has expired.
func (r *run) slowCluster() bool {
	return r.q.SyncTime+r.q.Latency+r.q.ClientLatency >= 150*time.Millisecond
}

// underFault reports whether a period overlaps a fault, or the recovery from that fault.
func (r *run) underFault(p period) bool {
	return slices.ContainsFunc(r.struck, func(fault period) bool { return fault.from <= p.to && p.from <= fault.to+recoveryTime })
}
