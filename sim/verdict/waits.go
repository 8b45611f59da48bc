package verdict

import (
	"cmp"
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// delivery is a delivery with its answer, if the client gave one.
type delivery struct {
	*workload.Delivery
	ack *workload.Ack
}

// deliveriesOf returns the deliveries of a consumer by their consumer sequence.
func deliveriesOf(o *workload.Observations, consumer int) (deliveries []delivery) {
	acks := map[int]*workload.Ack{}
	for i := range o.Acks {
		acks[o.Acks[i].Delivery] = &o.Acks[i]
	}
	for i := range o.Deliveries {
		if d := &o.Deliveries[i]; d.Consumer == consumer {
			deliveries = append(deliveries, delivery{d, acks[i]})
		}
	}
	slices.SortStableFunc(deliveries, func(a, b delivery) int { return cmp.Compare(a.ConsumerSeq, b.ConsumerSeq) })
	return deliveries
}

// postponed checks that after a confirmed delayed nak or in-progress ack, no later request gets the message before the delay has passed.
// Only deliveries with a known successor count: one that reached no client is released, which makes its message due at once.
func postponed(p *plan.Plan, o *workload.Observations, consumer int) (found []Finding) {
	spec := &p.Consumers[consumer]
	if len(spec.BackoffMillis) > 0 {
		return nil
	}
	clock, deliveries := plan.ClocksOf(p), deliveriesOf(o, consumer)
	latest := map[uint64]int64{} // when the last answer to a message was confirmed, Never for one without
	for i, d := range deliveries {
		if d.ack == nil {
			continue
		}
		before, answered := latest[d.StreamSeq]
		latest[d.StreamSeq] = max(before, d.ack.Return)
		if d.ack.WaitNanos == 0 || d.ack.Return == history.Never || answered && before > d.ack.Call {
			continue // an answer to an earlier delivery may have come after this one
		}
		if d.ack.Kind == workload.Progressed && !clock.TooEarly(d.Asked+d.ack.WaitNanos, d.ack.Return) {
			continue // it may have been due already
		}
		next := i + 1
		for next < len(deliveries) && deliveries[next].StreamSeq != d.StreamSeq {
			next++
		}
		if next == len(deliveries) {
			continue
		}
		n := &deliveries[next]
		known := n.ConsumerSeq-d.ConsumerSeq == uint64(next-i)
		if known && n.Asked > d.ack.Return && clock.StartedBetween(d.Asked, n.At).TooEarly(d.ack.Call+d.ack.WaitNanos, n.At) {
			detail := sprintf("%s: sequence %d was to wait for %d ms from %d on, which was confirmed",
				spec.Name, d.StreamSeq, d.ack.WaitNanos/1_000_000, d.ack.Call)
			found = append(found, Finding{Class: "consumer-early", At: n.At, Detail: detail})
		}
	}
	return found
}
