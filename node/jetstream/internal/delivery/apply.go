package delivery

import (
	"slices"

	"weir/model/effect"
	"weir/spec/ident"
)

// Apply handles a consumer effect of a stream led here and ignores other effects. The owner passes an entry's effects in order, after
// applying the whole entry. It must omit the Handoff and Delivered effects of entries proposed by another Dispatcher, which may already have
// reached clients.
func (d *Dispatcher) Apply(now int64, group ident.Group, e *effect.Effect) {
	d.now = now
	switch e.Kind {
	case effect.Handoff:
		if c := d.find(group, e.Consumer); c != nil && c.queue(e) && c.out.len() == 1 {
			c.out.drain()
		}
	case effect.Delivered:
		d.deliverEnded(group, e)
	case effect.Wake:
		if c := d.find(group, e.Consumer); c != nil {
			c.mark()
		}
	case effect.ConsumerCreated:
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
			g := d.groups[group]
			g.consumers = slices.DeleteFunc(g.consumers, func(o *activeConsumer) bool { return o == c })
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
	if e.Deliveries == 1 {
		if e.Seq <= c.out.confirmed {
			c.out.confirmed = 0 // the consumer was rewound, or its stream started over
		}
		c.rate.handed(e.Seq, e.Time)
	}
	it := item{streamSeq: e.Seq, consumerSeq: e.ConsumerSeq, deliveries: e.Deliveries, pending: e.Pending, timeNanos: e.Time}
	it.proposedAt, it.handedAt = c.now, c.now

	p := c.proposed(e.Token)
	if p != nil {
		if p.recalled {
			c.out.recall(it)
			return false
		}
		it.proposedAt = p.proposedAt
	}

	if c.push == nil {
		if p != nil {
			p.count--
			it.request = c.pull.assign(p)
		}
		if it.request == nil {
			c.out.release(&it)
			return false
		}
	}

	c.out.adoptRecalled(&it)
	c.out.push(it)
	return true
}

// deliverEnded handles the end of a Deliver, which says why there are no more messages, or of a Sent.
func (d *Dispatcher) deliverEnded(group ident.Group, e *effect.Effect) {
	c := d.find(group, e.Consumer)
	if c == nil {
		return
	}
	p := c.proposed(e.Token)
	if p == nil {
		c.sentApplied(e)
		return
	}
	c.credit.pace.committed(c.now - p.proposedAt)
	c.credit.pace.add(c.now, e.Count)

	r, missing := p.exclusive, p.count
	if p.recalled {
		r = nil // it has got none of the bytes that were counted
	}
	c.withdraw(e.Token)
	if e.Count == 0 {
		c.unblocked = unblocked{}
	}
	if c.push != nil {
		c.push.stopped(e)
	}
	if r != nil && e.Stop == effect.StopBytes && !r.ended && !r.lost && !c.pull.mismeasured() && !c.pull.askAgain(r, missing) {
		c.pull.remove(r)
		if e.Count == 0 && !c.pull.pin.served && r.terms.pin == c.pull.pin.id {
			c.pull.pin = pin{} // it was pinned for this message
		}
		c.pull.end(r, statusSizeExceeded)
	}
	c.out.retryHeld()
	c.catchUp()
}
