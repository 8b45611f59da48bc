package delivery

import (
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/deadline"
	"weir/model/stream"
)

// The messages that an earlier leader's credit covered are reserved (see consumer.State.Expedite). A worker may hold such a message, or it
// may never have been sent. If the outlets cannot tell which (unreceived.go), it comes again after its ack wait. The leader ends that wait
// if the stream is about to remove the message.
//
// The leader looks ahead for as long as the workers need to fetch the reserved messages, but no longer than it has been watching these. So a
// message that has little time left spends half of that time waiting for an ack, and leaves the other half for its redelivery. Publishes
// from before the crash predict nothing.

const (
	// redeliveryMargin is the time allowed for the redelivery of the reserved messages, beyond the commits that it waits for.
	redeliveryMargin = 5 * time.Second
	// commitsPerFetch is the number of commits allowed for a fetch of redeliveries: one for the acks before it, and one for its Deliver.
	commitsPerFetch = 2
	// The reserved messages are checked checksPerLookAhead times during the span that the leader looks ahead or during redeliveryMargin,
	// whichever is shorter, but at most once in checkIntervalMin.
	checksPerLookAhead = 8
	checkIntervalMin   = 10 * time.Millisecond
	// expectedOutage is the time allowed from a crash until the settlement, on streams that cannot reserve messages yet.
	expectedOutage = 20 * time.Second
)

// reservations are the reserved messages of a consumer, as its leader watches them.
type reservations struct {
	// seqs are the messages whose ack wait this leader has not proposed to end. Some may no longer be reserved.
	seqs []uint64
	// since is when the leader learned of them, and checkAt when it checks them next, or 0 if there are none.
	since, checkAt int64
}

// survivesSettlement reports whether the messages that new credit covers would still reach a worker if this leader crashed.
func (c *activeConsumer) survivesSettlement(state consumer.Ahead) bool {
	wait, ends := state.SettledWait()
	if !ends {
		return false
	}
	if c.env.Reserves(c.key.group) {
		return true
	}

	// Until the upgrade is finalized, the next leader cannot end the ack wait. So the messages have to outlast it.
	delay := time.Duration(deadline.After(wait, int64(expectedOutage)))
	// The credit begins behind the proposals under way, and behind the one that is about to be made.
	count := uint64(c.promised()) + DeliverBatchMax + state.CreditMax()
	covered := stream.Upcoming{Consumer: c.key.id, From: state.Next(), Count: count}
	return c.env.Keeps(c.key.group, covered, delay)
}

// watchReserved must be called when the consumer may have got reserved messages: at the start of a leadership, and after a settlement.
func (c *activeConsumer) watchReserved() {
	state := c.state()
	if state == nil || state.NumReserved() == 0 {
		return
	}

	r := &c.reserved
	if r.checkAt == 0 { // an update of the consumer must not shorten the span that the leader looks ahead
		r.since = c.now
	}
	r.seqs = state.AppendReserved(r.seqs[:0])
	r.checkAt = c.now + int64(checkIntervalMin)
	c.arm(r.checkAt)
}

// redeliveryTime returns how long the workers may need to fetch that many redeliveries. These get no credit, so each fetch waits for the
// log. A worker with small batches therefore needs far longer for them than it would have needed for their first deliveries.
func (c *activeConsumer) redeliveryTime(messages int) time.Duration {
	if c.pull.lastBatch <= 0 {
		return redeliveryMargin // no worker has asked this leader yet
	}

	fetches := messages / c.pull.lastBatch
	return redeliveryMargin + time.Duration(fetches*commitsPerFetch)*c.credit.pace.commit
}

// checkReserved proposes to end the ack wait of the reserved messages that the stream is about to remove.
func (c *activeConsumer) checkReserved() {
	r := &c.reserved
	state := c.state()
	if r.checkAt == 0 || c.now < r.checkAt || state == nil {
		return
	}

	lookAhead := min(time.Duration(c.now-r.since), c.redeliveryTime(len(r.seqs)))
	waiting := r.seqs[:0]
	for _, seq := range r.seqs {
		if !state.Reserved(seq) {
			continue
		}
		if !c.env.RemovesSoon(c.key.group, seq, lookAhead) {
			waiting = append(waiting, seq)
			continue
		}

		c.command = command.Command{Kind: command.Expedite, Consumer: c.key.id, StreamSeq: seq}
		accepted := c.env.Propose(c.key.group, &c.command)
		if !accepted {
			waiting = append(waiting, seq)
		}
	}

	if len(waiting) == 0 {
		*r = reservations{}
		return
	}
	r.seqs = waiting
	interval := min(lookAhead, redeliveryMargin) / checksPerLookAhead
	r.checkAt = c.now + int64(max(interval, checkIntervalMin))
}
