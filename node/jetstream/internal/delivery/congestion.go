package delivery

import (
	"cmp"
	"slices"
)

// A client that asks for more than its connection can buffer is served at the rate at which it reads. A consumer sends its messages in
// order, so the other workers would have to wait too. They get the messages that were meant for the congested one instead.

// standInsMax bounds the requests that are examined in search of one that can take a message of a congested client.
const standInsMax = 16

// hold pauses the consumer if the recipient of the next message is congested, and no other request can take the message.
func (o *outbox) hold(it *item) bool {
	r := it.request
	if o.unchecked < o.uncheckedMax && (r == nil || r.unchecked < o.uncheckedMax) && !o.step.Buggify.Now("congest-client", 50) {
		return false
	}
	var blocked bool
	if r == nil {
		blocked = o.env.Congested(o.consumer.key.group, o.consumer.push.subject)
	} else {
		blocked = o.congested(r) && !o.passOn(it)
	}
	if !blocked {
		o.unchecked, o.heldSince = 0, 0
		return false
	}

	// Under a memory limit one batch congests even a fast client, for a moment. So the pauses begin short, and double.
	o.heldSince = cmp.Or(o.heldSince, o.now)
	o.heldUntil = after(o.now, min(max(o.now-o.heldSince, firstCheckNanos), CongestedNanos))
	o.consumer.arm(o.heldUntil)
	return true
}

// congested reports whether the client of a request is behind. As long as it is, it is checked before each of its messages.
func (o *outbox) congested(r *request) bool {
	behind := o.env.Congested(o.consumer.key.group, r.inbox)
	r.unchecked = 0
	if behind {
		r.unchecked = o.uncheckedMax
	}
	return behind
}

// passOn gives the next message to another request, and reports whether it found one. That is impossible if the message was measured for
// max_bytes, or if a priority group chose its recipient.
func (o *outbox) passOn(it *item) bool {
	slow, pull := it.request, &o.consumer.pull
	if slow.bounded || pull.grouped() {
		return false
	}
	asked := append(make([]*request, 0, standInsMax), slow)
	standsIn := func(r *request) bool {
		if slices.Contains(asked, r) {
			return false
		}
		asked = append(asked, r)
		return !r.bounded && !r.lost && !o.congested(r) && o.env.HasInterest(o.consumer.key.group, r.inbox)
	}
	// Requests whose messages are further back come first, and trade places. No message may get behind the status of its request.
	for i := o.head + 1; i < len(o.items) && len(asked) < o.bound(standInsMax); i++ {
		later := &o.items[i]
		if later.status != statusNone && later.request == slow {
			break
		}
		if later.status == statusNone && standsIn(later.request) {
			it.request, later.request = later.request, slow
			return true
		}
	}
	if slow.ended && len(o.consumer.proposals) > 0 {
		return false // The proposals count on what the waiting requests want, and an ended request would not make up for it.
	}
	for _, r := range pull.waiting.all() {
		if len(asked) == o.bound(standInsMax) {
			break
		}
		if standsIn(r) {
			pull.remove(r)
			it.request = pull.take(r)
			pull.unassign(slow)
			return true
		}
	}
	return false
}

// retryHeld continues a held pull consumer at once, because it has a new request or new messages.
func (o *outbox) retryHeld() {
	if o.heldUntil != 0 && o.consumer.push == nil {
		o.drain()
	}
}
