package mqtt

import (
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/mapping"
	"weir/spec/assert"
	"weir/transport/mqttwire"
)

// A client gets messages from the log and as core NATS, and has to see one order. A message of core NATS takes its place behind what the
// session stream held when it arrived. If the client has all of that, it is sent at once. Otherwise it is deferred, until the client has
// caught up or a delivery from further on in the stream comes.

// deferredShare is the divisor of max_pending that bounds the deferred messages of a client. They may all be sent at once.
const deferredShare = 2

// merger is the state of a client for that.
type merger struct {
	deferred      []deferredMessage
	deferredBytes int
	// lagging is set while the leader has messages for the connection that it has not sent. merging is set while it is in progress.merging.
	lagging, merging bool
	// subscribeOp is the number of the last Subscribe, and subscribedSeq the position of the stream when one was last confirmed.
	subscribeOp, subscribedSeq uint64
	// joining has the sids of the new subscriptions that are not confirmed yet.
	joining map[string]bool
}

// deferredMessage is a message of core NATS that waits for deliveries.
type deferredMessage struct {
	// It follows the stream up to afterSeq, and the retained messages that the operation afterOp brings.
	afterSeq, afterOp uint64
	// arrived is a monotonic time.
	arrived int64

	// queue and identifier are those of its subscription. early is set if that was not confirmed yet.
	queue      string
	identifier uint32
	early      bool

	subject, reply, header, payload []byte
}

func (d *deferredMessage) bytes() int {
	return packetBytes + len(d.subject) + len(d.reply) + len(d.header) + len(d.payload)
}

// caughtUp reports whether the client has got its deliveries up to a sequence of the stream and an operation of the link.
func (c *client) caughtUp(seq, op uint64) bool {
	p := &c.link.progress
	if !p.reported {
		return true
	}
	return !p.unsettled && !c.lagging && seq <= p.own.seq && op <= c.link.confirmed
}

// merge sends a message of core NATS, or defers it. It reports false if the client cannot be sent the message.
func (c *client) merge(sub *subs.Sub, m *subs.Message, identifier uint32) bool {
	s, horizon := c.service, c.link.progress.horizon()
	if len(c.deferred) == 0 && c.caughtUp(horizon, c.subscribeOp) {
		return c.sendMessage(&mqttwire.Packet{}, m, identifier, 0)
	}
	if !c.complete(&mqttwire.Packet{}, m, identifier, 0) {
		return false
	}

	d := deferredMessage{
		afterSeq: horizon, afterOp: c.subscribeOp, arrived: s.Step.Mono,
		queue: sub.Queue, identifier: identifier, early: c.joining[string(sub.Sid)],
		subject: m.Subject, reply: m.Reply, header: m.Header, payload: m.Payload,
	}
	own(&d.subject, &d.reply, &d.header, &d.payload)
	c.deferred = append(c.deferred, d)
	c.deferredBytes += d.bytes()

	// The oldest gives way, so that the client still ends on the last value.
	for len(c.deferred) > 1 && c.deferredBytes > s.Broker.Sessions().PendingBytesMax/deferredShare {
		c.takeDeferred()
		s.Step.Reached(limits.MQTTDeferred, c.link.account.Name(), c.session.ClientID())
	}
	c.awaitSettled()
	return true
}

// own replaces slices by copies, with one allocation for all.
func own(parts ...*[]byte) {
	size := 0
	for _, part := range parts {
		size += len(*part)
	}

	all := make([]byte, 0, size)
	for _, part := range parts {
		start := len(all)
		all = append(all, *part...)
		*part = slices.Clip(all[start:])
	}
}

// awaitSettled has the next Settled look at the deferred messages, unless it could release none.
func (c *client) awaitSettled() {
	if len(c.deferred) > 0 && !c.lagging && !c.merging {
		c.merging = true
		c.link.progress.merging = append(c.link.progress.merging, c)
	}
}

// sendDue sends the deferred messages with which the client has caught up.
func (c *client) sendDue() {
	for len(c.deferred) > 0 && c.caughtUp(c.deferred[0].afterSeq, c.deferred[0].afterOp) {
		c.sendDeferred(c.takeDeferred())
	}
}

// sendBefore sends the deferred messages that precede the delivery of a sequence.
func (c *client) sendBefore(seq uint64) {
	for len(c.deferred) > 0 && c.deferred[0].afterSeq < seq {
		d := c.takeDeferred()

		// If even this later delivery was stored before SUBACK, the subscription need not get the message. It must not, because an older
		// retained one may still come.
		beforeSuback := d.afterOp > c.link.confirmed || seq <= c.subscribedSeq
		if !d.early || !beforeSuback {
			c.sendDeferred(d)
		}
	}
}

func (c *client) takeDeferred() deferredMessage {
	d := c.deferred[0]
	c.deferred[0] = deferredMessage{}
	c.deferred = c.deferred[1:]
	if len(c.deferred) == 0 {
		c.deferred = nil
	}
	c.deferredBytes -= d.bytes()
	assert.True(len(c.deferred) > 0 || c.deferredBytes == 0, "no bytes are deferred without a message", uint64(c.deferredBytes))
	return d
}

// sendDeferred sends a message, unless it has expired or a reload has withdrawn the permission meanwhile.
func (c *client) sendDeferred(d deferredMessage) {
	remaining := mapping.Expiry(d.header)
	if remaining != 0 {
		waited := uint32(time.Duration(c.service.Step.Mono-d.arrived) / time.Second)
		if waited >= remaining {
			return
		}
		remaining -= waited
	}

	if c.session.MayReceive(d.subject, d.queue) {
		m := subs.Message{Subject: d.subject, Reply: d.reply, Header: d.header, Payload: d.payload}
		c.sendMessage(&mqttwire.Packet{}, &m, d.identifier, remaining)
	}
}

// subscribing notes the Subscribe that has just been submitted. existed says that the connection had the filter before.
func (c *client) subscribing(f mqtt.Filter, existed bool) {
	if f.Group != "" {
		return // a shared subscription gets no retained messages
	}

	c.subscribeOp = c.link.last()
	if existed {
		return
	}
	if c.joining == nil {
		c.joining = map[string]bool{}
	}
	c.joining[f.Pattern], c.joining[f.Pattern+parentSid] = true, true
}

// subscribed notes that a Subscribe is confirmed.
func (c *client) subscribed(f mqtt.Filter) {
	if f.Group != "" {
		return
	}

	c.subscribedSeq = c.link.progress.own.seq
	delete(c.joining, f.Pattern)
	delete(c.joining, f.Pattern+parentSid)
	if len(c.joining) == 0 {
		c.joining = nil
	}
}
