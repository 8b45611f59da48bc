package delivery

import (
	"bytes"
	"slices"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// A worker on another server can unsubscribe while deliveries are on their way to it. Their messages would wait for the ack wait, and use
// up an attempt of max_deliver. So the worker's server gives such a delivery back, once, and the leader releases it.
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
func (c *activeConsumer) renewGiveBackToken(config *jsapi.ConsumerConfig) {
	// Without acks nothing can be released, and a cumulative ack may cover a released message before it comes again.
	if config.AckPolicy == jsapi.AckExplicit {
		c.lastGiveBackToken++
		c.giveBackToken = c.lastGiveBackToken
	}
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
		c.renewGiveBackToken(c.config)
		if applied {
			c.out.noteReset()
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
	// A mirror that starts over uses its stream sequences again, and moves the ack floor past all earlier deliveries.
	if state := c.state(); state == nil || back.ConsumerSeq <= state.AckFloor().Consumer {
		return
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
	case r.retriedAfter == 0:
		// The worker may have reconnected meanwhile, and still wait for this request. Only a later delivery can tell.
		r.retriedAfter = c.out.handed
	case back.ConsumerSeq > r.retriedAfter:
		r.lost = true
		p.remove(r)
		c.mark()
	}
}
