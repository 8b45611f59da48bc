package delivery

import (
	"bytes"
	"math"
	"slices"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// A worker on another server can unsubscribe while deliveries are on their way to it. With explicit acks, their messages would wait for the
// ack wait, and use up an attempt of max_deliver. Under the ack policies "all" and "none", they would never come again. So the worker's server
// gives such a delivery back, once, and the leader releases it. Under those two policies, no later delivery may get ahead of it (inflight.go).
//
// A Release goes by the stream sequence and the delivery count. A redelivery raises the count, so a late Release has no effect on it. But
// the same count is used again after a reset, by a consumer that is created again, and after a new leader has released the delivery
// (unreceived.go). So each delivery carries a token, which each of these events makes invalid.

// GivenBack is a delivery that another server has passed to no client, and never will.
type GivenBack struct {
	Group    ident.Group
	Consumer uint64
	consumer.Delivery
	// Token is the GiveBackToken of the message, and Inbox is where the message was sent.
	Token uint64
	Inbox []byte
}

// renewGiveBackToken keeps the deliveries that have been proposed so far from being taken back.
func (c *activeConsumer) renewGiveBackToken() {
	c.lastGiveBackToken++
	c.giveBackToken = c.lastGiveBackToken
}

// takesBack reports whether the deliveries of the consumer can be given back. The clients of the other consumers notice a gap themselves.
func (c *activeConsumer) takesBack() bool {
	return c.config.AckPolicy == jsapi.AckExplicit || c.config.AckPolicy == jsapi.AckAll || c.needsConfirmation
}

// deliversInOrder reports whether a reader that gets a later delivery first would miss an earlier one.
func (c *activeConsumer) deliversInOrder() bool {
	return c.repeatsAfterFailure() || c.needsConfirmation
}

// description is what the server of the reader has to know about a delivery, and where that delivery will go.
type description struct {
	bridge.Delivery
	// returnsFrom is the other server that can give the delivery back, or 0.
	returnsFrom ident.Server
	// deserted says that at most observers subscribe to the deliver subject of a push consumer.
	deserted bool
}

// describe returns the description of a message that is about to be sent.
func (o *outbox) describe(it *item) (d description) {
	c, r := o.consumer, it.request
	if !c.takesBack() {
		return description{}
	}

	d.GiveBackToken = it.giveBackToken
	if c.deliversInOrder() {
		d.Traits |= bridge.InOrder
	}
	if it.deliveries > 1 {
		d.Traits |= bridge.Repeated
	}
	if c.config.AckPolicy == jsapi.AckExplicit && c.config.MaxDeliver != 1 {
		d.Traits |= bridge.Retried
		if r == nil && c.config.MaxDeliver > 1 {
			d.Traits |= bridge.FewAttempts
		}
	}

	var spelled int
	switch outlet := c.outletOf(r); {
	case r == nil:
		spelled, d.Reader = o.env.Reader(c.key.group, c.push.subject)
		d.Term = o.env.Term(c.key.group)
		d.deserted = spelled < len(c.push.subject) || !c.push.active
	case outlet != c.self:
		d.returnsFrom = outlet.Server // it keeps the request, and so sees the delivery wherever the reader is
		return d
	case c.deliversInOrder():
		spelled, d.Reader = o.env.Reader(c.key.group, r.inbox)
	}
	if c.config.DeliverGroup != "" {
		d.Reader = 0 // a plain subscriber only observes a queue group
	}
	d.Spelled, d.returnsFrom = uint16(min(spelled, math.MaxUint16)), d.Reader
	return d
}

// BeginReset must precede the proposal of a consumer's reset. ended must be called with the result, before the effects of later commands
// are applied. Releases wait until then, because behind the reset in the log they could undo a new delivery of the same message.
func (d *Dispatcher) BeginReset(group ident.Group, id uint64) (ended func(applied bool)) {
	c := d.find(group, id)
	if c == nil {
		return func(bool) {}
	}

	c.out.resets++
	return func(applied bool) {
		c.out.resets--
		c.renewGiveBackToken()
		if applied {
			c.out.noteReset()
			// The proposals that are left follow the reset in the log, so their deliveries stand and can be given back.
			for i := range c.proposals {
				c.proposals[i].giveBackToken = c.giveBackToken
			}
		}
	}
}

// TakeBack releases a delivery, unless that could undo another one. It must be called at most once for a delivery, and not between the
// proposal of a reset and its result.
func (d *Dispatcher) TakeBack(now int64, back GivenBack) {
	d.now = now
	c := d.find(back.Group, back.Consumer)
	if c == nil || back.Token != c.giveBackToken {
		return
	}
	state := c.state()
	if state == nil {
		return
	}
	if c.withoutAcks() {
		c.undoReturned(state, back)
		return
	}
	// A mirror that starts over uses its stream sequences again, and moves the ack floor past all earlier deliveries.
	if back.ConsumerSeq <= state.AckFloor().Consumer {
		return
	}

	if c.repeatsAfterFailure() {
		// The ack of a newer message would cover this one.
		c.inFlight.returning = true
		if c.out.firstMessage() != nil || len(c.proposals) > 0 {
			c.out.recallAll()
		}
	}
	c.pull.dropIfUnreachable(back)

	// The record of a delivery on credit may not be applied yet, but it precedes the Release in the log.
	c.out.release(&item{streamSeq: back.StreamSeq, consumerSeq: back.ConsumerSeq, deliveries: back.Deliveries})
}

// dropIfUnreachable drops a request whose deliveries keep being given back. This server cannot see that an inbox behind an import has
// gone, and would send the same messages there again and again.
func (p *puller) dropIfUnreachable(back GivenBack) {
	c := p.consumer
	if !p.env.HasInterest(c.key.group, back.Inbox) {
		return // dropUninterested finds such a request without a search
	}
	waiting := p.waiting.all()
	at := slices.IndexFunc(waiting, func(r *request) bool { return bytes.Equal(r.inbox, back.Inbox) })
	if at < 0 {
		return
	}

	switch r := waiting[at]; {
	case c.withoutAcks():
		// An undo uses consumer sequences again, so they cannot tell a later delivery. A reader that is still there asks anew.
		p.remove(r)
		p.end(r, statusRequestTimeout)
	case r.retriedAfter == 0:
		// The worker may have reconnected meanwhile, and still wait for this request. Only a later delivery can tell.
		r.retriedAfter = c.out.handed
	case back.ConsumerSeq > r.retriedAfter:
		r.lost = true
		p.remove(r)
		c.mark()
	}
}
