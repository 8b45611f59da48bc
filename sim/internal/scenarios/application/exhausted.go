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

// pullRequest is what the checker knows about one pull request of a worker. The requests by which Consume refills its batch count as
// parts of the one that is open.
type pullRequest struct {
	period
	// missing counts the messages that have not arrived. term is that of the leader at the beginning.
	missing int
	term    uint64
	// smooth says that the whole batch arrived, with no change of the leader.
	smooth bool
	// abandoned says that the worker stopped waiting for the answer, and killed that a fault made it stop.
	abandoned, killed bool
	// charged counts the lost deliveries that the request has explained.
	charged int
}

// beginRequest notes that the worker asks for more messages.
func (w *worker) beginRequest(batch int) {
	if w.request == nil {
		w.request = &pullRequest{period: period{w.r.now(), never}, term: w.leaderTerm()}
		w.g.consumer.pulls = append(w.g.consumer.pulls, w.request)
	}
	w.request.missing += batch
}

// advanceRequest counts a delivery or a status towards the worker's open request.
func (w *worker) advanceRequest(a arrival) {
	p := w.request
	if p == nil || a.status == statusHeartbeat {
		return
	}
	if a.message != nil && p.missing > 1 {
		p.missing--
		return
	}

	p.to, w.request = w.r.now(), nil
	p.smooth = a.message != nil && w.leaderTerm() == p.term
	if refillOpen := a.message == nil && !w.g.Fetches() && p.missing > a.unserved; refillOpen {
		w.beginRequest(p.missing - a.unserved)
	}
}

// abandonRequest notes that the worker no longer waits for its open request, if it has one.
func (w *worker) abandonRequest() {
	if p := w.request; p != nil {
		p.to, p.abandoned = w.r.now(), true
		w.request = nil
	}
}

// orphanRequest notes that the worker dies. Its open request can be served until the leader learns of that.
func (w *worker) orphanRequest() {
	if p := w.request; p != nil {
		w.abandonRequest()
		p.killed = true
		p.to += 10 * (w.r.q.SyncTime + w.r.q.Latency + w.r.q.ClientLatency)
	}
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

// handoffOf returns the record of the n-th delivery of a message.
func (r *run) handoffOf(g *group, consumerID uint64, m *message, n int) (h handoff, recorded bool) {
	h, recorded = r.handoffs[attempt{r.groupOf(g.stream), consumerID, m.seq, uint64(n), g.stream.stored[m.seq].timestamp}]
	return h, recorded
}

// tellExhausted puts the last delivery of a message that no worker has finished into the timeline.
func (r *run) tellExhausted(g *group, consumerID uint64, m *message) {
	arrived := 0
	for n := 1; n <= g.MaxDeliver; n++ {
		if g.consumer.arrived[delivery{m, uint64(n)}] {
			arrived++
		}
	}
	last, _ := r.handoffOf(g, consumerID, m, g.MaxDeliver)
	r.tell(last.at, r.q.ClientName(g.index),
		"message %d of %s is the first to exhaust max_deliver (deliveries: %d ended by a NAK or a worker's death, %d lost on the way)",
		m.number, m.from.name, arrived, g.MaxDeliver-arrived)
}

// exhaustedByFaults reports whether a message has had all its deliveries, and faults explain the loss of those that did not arrive. Call it
// once for each message, oldest first.
func (r *run) exhaustedByFaults(g *group, consumerID uint64, m *message) bool {
	for n := 1; n <= g.MaxDeliver; n++ {
		if g.consumer.arrived[delivery{m, uint64(n)}] {
			continue
		}
		h, recorded := r.handoffOf(g, consumerID, m, n)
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
	if upset || tooSlow || p.killed {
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
