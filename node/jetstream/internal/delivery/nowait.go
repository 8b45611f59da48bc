package delivery

import (
	"slices"
	"time"

	"weir/model/deadline"
	"weir/spec/ident"
)

// A client that publishes a message, or gives one back with a NAK, expects its next fetch to find that message. But the consumer shows the
// message only after a sync, so a request with no_wait would get "No Messages", and a program that drains a queue would stop early.
//
// Such a request is therefore parked until the earlier writes of its own connection are applied, if they could give its consumer a
// message. A parked request has passed its read barrier (barrier.go). It is not in the queue, and no Deliver counts on it. So it can still
// get "No Messages" at any moment, without leaving a delivery behind that nobody takes.
//
// If the writes bring messages, the request joins the queue. There it must not wait for anything but a Deliver, because its client would time
// out where "No Messages" was a correct answer. So it gets that answer if the consumer is blocked, if its time is over, or if the leader changes.

// ownWriteWait is how long after its arrival a request may be parked. Client libraries wait about a second for the answer, and the
// delivery takes a further sync.
const ownWriteWait = 300 * time.Millisecond

// parkedMax bounds the parked requests of a consumer.
const parkedMax = 512

// WritesEnv is the part of Env that knows which writes are not applied yet.
type WritesEnv interface {
	// LastWrite returns the latest batch with a publish of a client that filters may select, or with the client's undelayed NAK for the
	// consumer. Without filters, every publish counts. It may return 0 for a batch that is decided.
	LastWrite(group ident.Group, id, client uint64, filters []string) (batch uint64)
	// Undecided reports whether a batch has yet to be applied or dropped.
	Undecided(group ident.Group, batch uint64) bool
	// TooManyParked reports that a request cannot wait for its write, because the consumer has reached its limit of parked requests.
	TooManyParked(group ident.Group, consumer string)
}

// ownWrite is the write that a request with no_wait has to see.
type ownWrite struct {
	batch uint64 // 0 for none
	until int64  // when the request stops waiting for the batch
}

// ownWriteOf returns the write for a request that a client makes now.
func (p *puller) ownWriteOf(client uint64) ownWrite {
	c := p.consumer
	var filters []string
	updating := c.credit.barred > 0 // the update may change the filters
	if state := c.state(); state != nil && !updating {
		filters = state.Filters()
	}
	return ownWrite{batch: p.env.LastWrite(c.key.group, c.key.id, client, filters), until: after(p.now, int64(ownWriteWait))}
}

// awaits reports whether a write is still worth waiting for.
func (p *puller) awaits(w ownWrite) bool {
	return w.batch != 0 && p.now < w.until && p.env.Undecided(p.consumer.key.group, w.batch)
}

// mayPark reports whether a request that has found no message is to wait for a write. If only parkedMax prevents that, it tells Env.
func (p *puller) mayPark(w ownWrite) bool {
	if !p.awaits(w) || p.step.Phase.Draining() {
		return false
	}
	state := p.consumer.state()
	if state == nil || p.consumer.paused(state) {
		return false
	}
	if len(p.parked) >= parkedMax {
		p.env.TooManyParked(p.consumer.key.group, state.Name())
		return false
	}
	return true
}

// park sets a request aside, which is neither queued nor referred to by an outgoing message.
func (p *puller) park(r *request) {
	r.write.until = deadline.Earliest(r.write.until, deadline.Earliest(r.expiresAt, r.heartbeatAt))
	r.foundNothing = true
	p.parked = append(p.parked, r)
	p.consumer.arm(r.write.until)
	p.awaitEntry()
}

// awaitEntry has unpark called after the next entry of the stream.
func (p *puller) awaitEntry() {
	if !p.awaitsEntry {
		p.awaitsEntry = true
		group := p.consumer.key.group
		p.parking[group] = append(p.parking[group], p.consumer)
	}
}

// Applied follows the last effect of each entry of a stream.
func (d *Dispatcher) Applied(group ident.Group) {
	for _, c := range d.parking[group] {
		c.pull.awaitsEntry = false
		c.mark()
	}
	delete(d.parking, group)
}

// unpark queues the parked requests whose writes have brought messages, and ends those that have waited in vain.
func (p *puller) unpark() {
	if len(p.parked) == 0 {
		return
	}
	state, exists := p.consumer.ahead()
	// If max_ack_pending blocked a request in the queue, its client would time out instead of getting an answer.
	deliverable := exists && p.consumer.available(state) > 0

	p.parked = slices.DeleteFunc(p.parked, func(r *request) bool {
		if p.awaits(r.write) {
			return false
		}
		p.consumer.active = p.now
		if deliverable && p.now < r.write.until && !p.full() {
			r.expiresAt = r.write.until
			p.anyUnparked = true
			p.enqueue(r)
		} else {
			p.endParked(r, statusNoMessages)
		}
		return true
	})
	if len(p.parked) > 0 {
		p.awaitEntry()
	}
}

// endUnparked ends the queued requests that were parked. The consumer must have nothing to deliver, and no Deliver in flight.
func (p *puller) endUnparked() {
	if !p.anyUnparked {
		return
	}
	p.anyUnparked = false
	p.waiting.filter(func(r *request) bool {
		if !r.foundNothing {
			return true
		}
		p.end(r, statusNoMessages)
		return false
	})
}

// finalStatus returns the status that the client gets if its request ends for a reason.
func (r *request) finalStatus(why status) status {
	// With a status about the leader, the request would go to the next leader, and an election can outlast the client's patience.
	interrupted := why == statusRequestTimeout || why == statusLeadershipChange || why == statusServerShutdown
	if r.foundNothing && interrupted {
		return statusNoMessages
	}
	return why
}

// dismissParked ends the parked requests of a consumer that is no longer served here.
func (p *puller) dismissParked(why status) {
	for _, r := range p.parked {
		p.endParked(r, why)
	}
	p.parked = nil
}

// endParked answers a parked or held request. The request has no message in the outbox, so its status need not wait there.
func (p *puller) endParked(r *request, s status) {
	p.sendStatus(r, s)
	p.recycle(r)
}
