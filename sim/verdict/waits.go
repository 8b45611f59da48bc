package verdict

import (
	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// waits returns the sum of the ack waits of the first n deliveries of an unanswered message.
func (o *observed) waits(n uint64) (nanos int64) {
	backoff := o.spec.BackoffMillis
	if len(backoff) == 0 {
		return int64(n) * o.spec.AckWaitMillis * 1_000_000
	}
	for i := range int64(n) {
		nanos += backoff[min(i, int64(len(backoff)-1))] * 1_000_000
	}
	return nanos
}

// postponed checks that after a confirmed delayed nak or in-progress ack, no later request gets the message before the delay has passed.
// Only deliveries with a known successor count: one that reached no client is released, which makes its message due at once.
func (o *observed) postponed() {
	clock := plan.ClocksOf(o.plan)
	if len(o.spec.BackoffMillis) > 0 {
		return
	}
	latest := map[uint64]int64{} // when the last answer to a message was confirmed, Never for one without
	for i, d := range o.deliveries {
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
		for next < len(o.deliveries) && o.deliveries[next].StreamSeq != d.StreamSeq {
			next++
		}
		if next == len(o.deliveries) {
			continue
		}
		n := &o.deliveries[next]
		known := n.ConsumerSeq-d.ConsumerSeq == uint64(next-i)
		if known && n.Asked > d.ack.Return && clock.TooEarly(d.ack.Call+d.ack.WaitNanos, n.At) {
			o.fail("consumer-early", n.At, "sequence %d was to wait for %d ms from %d on, which was confirmed", d.StreamSeq,
				d.ack.WaitNanos/1_000_000, d.ack.Call)
		}
	}
}
