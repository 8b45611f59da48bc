package delivery

import (
	"weir/model/effect"
	"weir/spec/ident"
)

// A Deliver names neither its messages nor their recipients. When it has been committed, the state machine emits one Handoff effect for
// each message that it has chosen, and then a Delivered effect that says why it stopped. This file matches these effects with the requests
// that are waiting by then, which need not be those that were waiting when the Deliver was proposed.
//
// A Handoff is a recorded delivery. If no request can take its message, the message is released, so that the delivery does not count.

// Apply handles a consumer effect of a stream led here and ignores other effects. The owner passes an entry's effects in order, after
// applying the whole entry. It must omit the Handoff and Delivered effects of entries proposed by another Dispatcher, because their
// messages may already have reached clients.
func (d *Dispatcher) Apply(now int64, group ident.Group, e *effect.Effect) {
	d.now = now
	switch e.Kind {
	case effect.Handoff:
		c := d.find(group, e.Consumer)
		queued := c != nil && c.queue(e)
		// If the outbox has older items, it is waiting for a read or a congested client, and goes on by itself afterwards.
		if queued && c.out.len() == 1 {
			c.out.drain()
		}
	case effect.Delivered:
		d.deliverEnded(group, e)
	case effect.Wake:
		// The consumer has something to deliver again, for example a new message. This is what ends the wait of a pull request.
		if c := d.find(group, e.Consumer); c != nil {
			c.mark()
		}
	case effect.ConsumerCreated:
		// The whole entry has been applied, so a later command of it may have deleted the consumer already.
		state := d.env.Consumer(group, e.Consumer)
		if d.groups[group] != nil && state != nil && d.find(group, e.Consumer) == nil {
			d.open(group, state)
		}
	case effect.ConsumerUpdated:
		state := d.env.Consumer(group, e.Consumer)
		if c := d.find(group, e.Consumer); c != nil && state != nil {
			c.configure(state)
		}
	case effect.ConsumerDeleted:
		if c := d.find(group, e.Consumer); c != nil {
			d.groups[group].remove(c)
			d.close(c, statusConsumerDeleted)
		}
	}
}

// queue assigns the message of a Handoff to its recipient, and reports whether it has joined the outbox. It sends nothing.
func (c *activeConsumer) queue(e *effect.Effect) bool {
	if e.ConsumerSeq != c.out.handed+1 {
		c.out.skipped = 0 // the consumer was reset, or this is the first handoff here
	}
	c.out.handed = e.ConsumerSeq
	if e.Deliveries == 1 || c.withoutAcks() {
		if e.Seq <= c.out.confirmed {
			c.out.confirmed = 0 // the consumer was rewound, or its stream started over
		}
		c.rate.handed(e.Seq, e.Time)
	}

	if c.config.HeadersOnly {
		delete(c.pull.measured.sizes, messageID{e.Seq, e.Time})
	}

	it := item{streamSeq: e.Seq, consumerSeq: e.ConsumerSeq, deliveries: e.Deliveries, pending: e.Pending, timeNanos: e.Time}
	it.proposedAt = c.now
	it.handedAt = c.now

	p := c.proposed(e.Token)
	if p != nil && p.recalled || c.undo.phase > undoHolding {
		// Earlier deliveries were taken back while this one was being committed, and it must not overtake them (recall.go, undo.go).
		c.out.recall(it)
		return false
	}
	if p != nil {
		it.proposedAt = p.proposedAt
		it.giveBackToken = p.giveBackToken
	}

	if c.push == nil {
		if p != nil {
			p.count--
			it.request = c.pull.assign(p)
		}
		if it.request == nil && p != nil && c.repeatsAfterFailure() {
			// A later request could get the messages of the next proposal first, and their ack would cover this one.
			c.out.recallAll()
			c.out.recall(it)
			return false
		}
		if it.request == nil {
			// The requests have ended or their clients have gone, or the proposal had been given up.
			c.out.release(&it)
			return false
		}
	}

	c.out.adoptRecalled(&it)
	c.out.announceInherited(&it)
	c.out.push(it)
	return true
}

// deliverEnded handles a Delivered effect, which ends a Deliver, a Sent (see credit.go) or a SetOutlets.
func (d *Dispatcher) deliverEnded(group ident.Group, e *effect.Effect) {
	c := d.find(group, e.Consumer)
	if c == nil {
		return
	}
	if c.outlets.ended(e.Token, true) {
		c.out.retryHeld()
		return
	}
	p := c.proposed(e.Token)
	if p == nil {
		c.sentApplied(e)
		return
	}
	if !p.local {
		c.pull.barrier.pass(e.Token)
	}
	c.credit.pace.committed(c.now - p.proposedAt)
	if c.step.Buggify.Now("ample-credit", 50) {
		c.credit.pace.commit = pacePeriodMax
	}
	c.credit.pace.add(c.now, e.Count)

	r := p.exclusive
	missing := p.count
	measuredTooLarge := p.lastTooLarge && missing == 1
	if p.recalled || p.void {
		r = nil // its messages were taken back, so the request has not used the bytes that the state machine has counted
	}
	c.withdraw(e.Token)
	if r != nil && (r.lost || r.overflowed) && e.Count > 0 {
		c.voidProposals()
	}
	if e.Count == 0 {
		c.unblocked = unblocked{} // the estimate was wrong, and must not lead to one empty Deliver after another
	}
	if c.push != nil {
		c.push.stopped(e)
	}

	// A request ends if the next message exceeds what is left of its max_bytes. But the leader may have given the Deliver too low a limit
	// (headers.go, scope.go), and then it tries again.
	stoppedAtLimit := r != nil && e.Stop == effect.StopBytes && !r.ended && !r.lost
	mismeasured := c.config.HeadersOnly && !measuredTooLarge
	nextTooLarge := stoppedAtLimit && !mismeasured && !c.pull.askAgain(r, missing)
	if nextTooLarge {
		c.pull.remove(r)
		// A client that was pinned for this very message, and cannot take it, must not keep the other clients waiting.
		pinnedInVain := e.Count == 0 && !c.pull.pin.served && r.terms.pin == c.pull.pin.id
		if pinnedInVain {
			c.pull.pin = pin{}
		}
		c.pull.end(r, statusSizeExceeded)
	}

	c.out.retryHeld()
	c.catchUp()
}
