package delivery

import (
	"slices"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/deadline"
	"weir/model/stream"
	"weir/spec/ident"
)

// The messages that an earlier leader's credit covered are reserved (see consumer.State.Expedite). A worker may hold such a message, or it
// may never have been sent. If the outlets cannot tell which (unreceived.go), it comes again after its ack wait. The leader ends that wait
// if the stream may remove the message first, because a loss is worse than a duplicate.
//
// The leader cannot wait until the removal is near: a producer may write a whole batch at once, and a worker may be asleep between two
// polls. So it gives the workers a moment to answer what they hold, and then looks ahead to the end of the ack wait.

const (
	// answerGrace is the time that workers get to reconnect, and to answer the reserved messages that they hold.
	answerGrace = time.Second
	// lastCall is how long before the expiry of an idle pull request the leader cuts answerGrace short. It allows for a late timer.
	lastCall = 100 * time.Millisecond
	// redeliveryMargin is the time allowed after the ack wait for a worker to ask again.
	redeliveryMargin = 20 * time.Second
	// commitsPerFetch is the number of commits allowed for a fetch of redeliveries: one for the acks before it, and one for its Deliver.
	commitsPerFetch = 2
	// The reserved messages are checked whenever the stream grows, and at these intervals during and after answerGrace.
	checkIntervalInGrace = answerGrace / 40
	checkInterval        = 500 * time.Millisecond
	// expectedOutage is the time allowed from a crash until the settlement, on streams that cannot reserve messages yet.
	expectedOutage = 20 * time.Second
)

// reservations are the reserved messages of a consumer, as its leader watches them.
type reservations struct {
	// seqs are the messages whose ack wait this leader has not proposed to end, in ascending order. Some may no longer be reserved.
	seqs []uint64
	// since is when the leader learned of them, and checkAt when it checks them next, or 0 if there are none.
	since, checkAt int64
	// graceEnd is when the time for answers ends, or 0 if there are no reserved messages.
	graceEnd int64
	// earlier is what the stream gained before the crash.
	earlier stream.Inflow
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
	if state == nil || state.NumReserved() == 0 && !c.credit.inherited {
		return
	}

	r := &c.reserved
	if r.earlier == (stream.Inflow{}) {
		// This is measured ahead of the settlement, while the last publish is still one from before the crash.
		wait, _ := state.SettledWait()
		r.earlier = c.env.LatestInflow(c.key.group, time.Duration(after(wait, int64(redeliveryMargin))))
	}
	if state.NumReserved() == 0 {
		return
	}

	if r.checkAt == 0 { // an update of the consumer must not begin another grace period
		r.since = c.now
		r.graceEnd = c.now + int64(answerGrace)
	}
	if !slices.Contains(c.led.watching, c) {
		c.led.watching = append(c.led.watching, c)
	}
	r.seqs = state.AppendReserved(r.seqs[:0])
	r.checkAt = c.now + int64(checkIntervalInGrace)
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

// inGrace reports whether the leader still waits for workers to answer the reserved messages that they hold.
func (c *activeConsumer) inGrace() bool { return c.now < c.reserved.graceEnd }

// offerReserved ends the grace period if a worker is about to be told that there are no messages. That worker may then sleep until after
// the reserved messages are removed.
func (c *activeConsumer) offerReserved(state consumer.Ahead) {
	if !c.inGrace() || !nothingLeft(state) {
		return
	}

	endsSoon := func(r *request) bool { return r.impatient() || r.expired(c.now+int64(lastCall)) }
	if slices.ContainsFunc(c.pull.waiting.all(), endsSoon) {
		c.reserved.graceEnd = c.now
		c.expediteEndangered(state.State)
	}
}

// outlook returns the forecast that a reserved message has to survive in order to go on waiting.
func (c *activeConsumer) outlook(state *consumer.State) stream.Outlook {
	r := &c.reserved
	watched := time.Duration(c.now - r.since)
	if c.inGrace() {
		// A message that has very little time left spends half of it waiting for an ack, and leaves the other half for its redelivery.
		return stream.Outlook{Span: watched, Recent: watched}
	}

	wait, _ := state.SettledWait()
	remaining := max(wait-int64(watched), 0)
	span := time.Duration(after(remaining, int64(c.redeliveryTime(len(r.seqs)))))
	return stream.Outlook{Span: span, Recent: min(watched, span), Earlier: r.earlier}
}

// Stored reports that an entry has added messages to a stream. A fast producer could displace reserved messages between two timers.
func (d *Dispatcher) Stored(now int64, group ident.Group) {
	d.now = now
	g := d.groups[group]
	if g == nil || len(g.watching) == 0 {
		return
	}

	g.watching = slices.DeleteFunc(g.watching, func(c *activeConsumer) bool { return len(c.reserved.seqs) == 0 })
	for _, c := range g.watching {
		// The oldest message is displaced first, so the others cost nothing while that one is safe.
		if state := c.state(); state != nil && d.env.Displaces(group, c.reserved.seqs[0], c.outlook(state)) {
			c.expediteEndangered(state)
		}
	}
}

// checkReserved checks the reserved messages if their timer is due.
func (c *activeConsumer) checkReserved() {
	r := &c.reserved
	state := c.state()
	if r.checkAt == 0 || c.now < r.checkAt || state == nil {
		return
	}

	r.checkAt = c.now + int64(checkInterval)
	if c.inGrace() {
		r.checkAt = c.now + int64(checkIntervalInGrace)
		c.mark() // a request may be about to expire; see offerReserved
	}
	c.expediteEndangered(state)
}

// expediteEndangered proposes to end the ack wait of the reserved messages that the stream may remove before a worker gets them.
func (c *activeConsumer) expediteEndangered(state *consumer.State) {
	if c.inquiry.open {
		return // the outlets may yet tell which messages the workers hold, and nothing is delivered until then
	}

	r := &c.reserved
	outlook := c.outlook(state)
	displaced := true
	waiting := r.seqs[:0]
	for _, seq := range r.seqs {
		if !state.Reserved(seq) {
			continue
		}
		displaced = displaced && c.env.Displaces(c.key.group, seq, outlook) // no message is displaced before an older one
		if !displaced && !c.env.Expires(c.key.group, seq, outlook.Span) {
			waiting = append(waiting, seq)
			continue
		}

		c.command = command.Command{Kind: command.Expedite, Consumer: c.key.id, StreamSeq: seq}
		accepted := c.env.Propose(c.key.group, &c.command)
		if !accepted {
			waiting = append(waiting, seq)
			continue
		}
		c.unblocked.due++ // a Deliver behind the command keeps the waiting requests from ending
		c.mark()
	}

	r.seqs = waiting
	if len(waiting) == 0 {
		*r = reservations{}
	}
}
