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
		d.handoff(group, e)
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

// handoff assigns one message to its recipient.
func (d *Dispatcher) handoff(group ident.Group, e *effect.Effect) {
	c := d.find(group, e.Consumer)
	if c == nil {
		return
	}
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
	it.proposedAt, it.handedAt = d.now, d.now

	p := c.proposed(e.Token)
	if p != nil {
		if p.recalled {
			c.out.recall(it)
			return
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
			return
		}
	}

	c.out.adoptRecalled(&it)
	c.out.push(it)
	if c.out.len() == 1 {
		c.out.drain()
	}
}

// deliverEnded handles the end of a Deliver: why there are no more messages.
func (d *Dispatcher) deliverEnded(group ident.Group, e *effect.Effect) {
	c := d.find(group, e.Consumer)
	if c == nil {
		return
	}
	p := c.proposed(e.Token)
	if p == nil {
		return
	}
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
