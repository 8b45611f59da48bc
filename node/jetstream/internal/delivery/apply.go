package delivery

import (
	"slices"

	"weir/model/effect"
	"weir/spec/ident"
)

// Apply handles a consumer effect of a stream led here and ignores other effects. The owner passes an entry's effects in order, after
// applying the whole entry. It must omit the Handoff and Delivered effects of entries proposed by another Desk, which may already have
// reached clients.
func (d *Desk) Apply(now int64, group ident.Group, e *effect.Effect) {
	d.now = now
	switch e.Kind {
	case effect.Handoff:
		d.handoff(group, e)
	case effect.Delivered:
		d.deliverEnded(group, e)
	case effect.Wake:
		if l := d.find(group, e.Consumer); l != nil {
			l.mark()
		}
	case effect.ConsumerCreated:
		state := d.world.Consumer(group, e.Consumer)
		if d.groups[group] != nil && state != nil && d.find(group, e.Consumer) == nil {
			d.open(group, state)
		}
	case effect.ConsumerUpdated:
		state := d.world.Consumer(group, e.Consumer)
		if l := d.find(group, e.Consumer); l != nil && state != nil {
			l.configure(state)
		}
	case effect.ConsumerDeleted:
		if l := d.find(group, e.Consumer); l != nil {
			g := d.groups[group]
			g.lines = slices.DeleteFunc(g.lines, func(o *line) bool { return o == l })
			d.close(l, statusConsumerDeleted)
		}
	}
}

// handoff assigns one message to its recipient.
func (d *Desk) handoff(group ident.Group, e *effect.Effect) {
	l := d.find(group, e.Consumer)
	if l == nil {
		return
	}
	if e.ConsumerSeq != l.out.handed+1 {
		l.out.skipped = 0 // the consumer was reset, or this is the first handoff here
	}
	l.out.handed = e.ConsumerSeq
	if e.Deliveries == 1 {
		if e.Seq <= l.out.confirmed {
			l.out.confirmed = 0 // the consumer was rewound, or its stream started over
		}
		l.pace.handed(e.Seq, e.Time)
	}
	it := item{streamSeq: e.Seq, consumerSeq: e.ConsumerSeq, deliveries: e.Deliveries, pending: e.Pending, timeNanos: e.Time}
	if l.push == nil {
		if p := l.proposed(e.Token); p != nil {
			p.count--
			it.request = l.pull.assign(p)
		}
		if it.request == nil {
			l.out.giveBack(&it)
			return
		}
	}
	l.out.push(it)
	if l.out.len() == 1 {
		l.out.drain()
	}
}

// deliverEnded handles the end of a Deliver: why there are no more messages.
func (d *Desk) deliverEnded(group ident.Group, e *effect.Effect) {
	l := d.find(group, e.Consumer)
	if l == nil {
		return
	}
	p := l.proposed(e.Token)
	if p == nil {
		return
	}
	r, missing := p.exclusive, p.count
	l.withdraw(e.Token)
	if l.push != nil {
		l.push.stopped(e)
	}
	if r != nil && e.Stop == effect.StopBytes && !r.ended && !r.lost && !l.pull.mismeasured() && !l.pull.askAgain(r, missing) {
		l.pull.remove(r)
		if e.Count == 0 && !l.pull.pin.served && r.terms.pin == l.pull.pin.id {
			l.pull.pin = pin{} // it was pinned for this message
		}
		l.pull.end(r, statusSizeExceeded)
	}
	l.out.retryHeld()
	l.catchUp()
}
