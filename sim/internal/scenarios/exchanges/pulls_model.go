package exchanges

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/response"
	"weir/sim/world"
)

// pullModel is what a pull consumer without a filter does with its requests.
type pullModel struct {
	*durable
	policy                    string
	maxWaiting, maxAckPending int
	withoutAcks, paused       bool
	// singles is set if each request asks for one message. Only then may the requests of a priority group have max_bytes, because a group
	// with such a request does not take turns message by message.
	singles bool

	// waiting are the open requests, in the order of their turns. abandoned counts those that have lost their subscription.
	waiting   []*waiter
	abandoned int
	// dropped is the request that the consumer has ignored during this beat, or nil.
	dropped *waiter
	// cursor is the newest message that was delivered.
	cursor uint64
	// outstanding are the deliveries without an answer. refused is the one that has had a NAK and is due again, or nil.
	outstanding []arrival
	refused     *response.Delivery

	// calm is set from the last delivery of a beat until the next beat.
	calm bool
	// deliveredAt is when the latest deliveries had all arrived.
	deliveredAt time.Duration
}

// waiter is a pull request.
type waiter struct {
	*inbox
	// left and bytesLeft are what it still wants. bytesLeft counts only if the request is bounded by max_bytes.
	left, bytesLeft         int
	bounded, noWait, served bool
	// expiresAt and heartbeat are 0 if the request has none. heardAt is when it was sent, or last got anything.
	expiresAt, heartbeat, heardAt       time.Duration
	minPending, minAckPending, priority int
	// resumed is set once another leader has taken the request over. That leader sends a heartbeat at once, and shortens their interval to
	// half of the time that is left.
	resumed bool
}

// remainder describes a status that says what is left of the request.
func (w *waiter) remainder(status string) string {
	return fmt.Sprintf("%s, Nats-Pending-Messages: %d, Nats-Pending-Bytes: %d", status, w.left, w.bytesLeft)
}

// impatient reports whether the request ends as soon as there is nothing for it.
func (w *waiter) impatient() bool { return w.noWait && (w.expiresAt == 0 || w.served) }

func (p *pullModel) remove(w *waiter) {
	p.waiting = slices.DeleteFunc(p.waiting, func(other *waiter) bool { return other == w })
}

func (p *pullModel) end(w *waiter, status string) {
	w.expect(status)
	p.remove(w)
}

// backlog counts the messages that are new or due again.
func (p *pullModel) backlog() int {
	if p.refused != nil {
		return int(p.last-p.cursor) + 1
	}
	return int(p.last - p.cursor)
}

func (p *pullModel) ackPending() int {
	if p.refused != nil {
		return len(p.outstanding) + 1
	}
	return len(p.outstanding)
}

// admit queues a request that has just been sent, or expects its refusal.
func (p *pullModel) admit(w *waiter) {
	wanted := 0
	for _, other := range p.waiting {
		wanted += other.left
	}

	switch backlog := p.backlog(); {
	case w.impatient() && backlog == 0:
		w.expect("404 No Messages")
	case w.noWait && backlog > 0 && backlog < wanted:
		w.expect("408 Requests Pending")
	case len(p.waiting) < p.maxWaiting:
		p.waiting = append(p.waiting, w)
	case w.heartbeat == 0:
		w.expect("409 Exceeded MaxWaiting")
	default:
		// The request is dropped in silence, and its client notices that the heartbeats are missing.
		w.intercept = nil
		p.dropped = w
	}
}

// resume is admit for the rest of a request that the next leader takes over.
func (p *pullModel) resume(w *waiter) {
	p.remove(w)
	p.admit(w)
}

// upcoming returns the next delivery, which need not exist yet.
func (p *pullModel) upcoming() response.Delivery {
	if d := p.refused; d != nil {
		return response.Delivery{Count: d.Count + 1, StreamSeq: d.StreamSeq, ConsumerSeq: p.deliveries + 1, Pending: p.last - p.cursor}
	}
	return response.Delivery{Count: 1, StreamSeq: p.cursor + 1, ConsumerSeq: p.deliveries + 1, Pending: p.last - p.cursor - 1}
}

// nextSize returns what the next delivery counts towards max_bytes, or 1 if there is none.
func (p *pullModel) nextSize() int {
	if p.backlog() == 0 {
		return 1
	}
	d := p.upcoming()
	m := p.delivered(d.StreamSeq)
	reply := fmt.Sprintf("$JS.ACK.%s.%d.%d.%d.%d.%d", p.path, d.Count, d.StreamSeq, d.ConsumerSeq, world.Epoch, d.Pending)
	return len(m.subject) + len(reply) + len(m.header) + len(m.payload)
}

// serve expects all deliveries that are possible now, and then the end of the requests that do not wait.
func (p *pullModel) serve() {
	deliveries := p.deliveries
	defer func() {
		p.calm = true
		if p.deliveries > deliveries {
			p.deliveredAt = p.Now()
		}
	}()

	// Beside a request with max_bytes, the requests may get a backlog in runs. The first message still goes by turn.
	inRuns := p.policy == "none" && p.backlog() > 1 && slices.ContainsFunc(p.waiting, func(w *waiter) bool { return w.bounded })
	if inRuns {
		p.sleepUntil(p.Now() + prompt/2) // a status may take longer through its server than the next request's messages
	}
	for first := true; !p.paused && p.backlog() > 0 && !p.Failed(); first = false {
		if p.refused == nil && p.ackPending() >= p.maxAckPending {
			return // even a request with no_wait waits for an ack
		}
		w := p.choose()
		if w == nil {
			break
		}
		if inRuns && !first {
			w = cmp.Or(p.recipient(), w)
		}
		p.deliver(w)
	}

	for _, w := range slices.Clone(p.waiting) {
		if w.impatient() {
			p.end(w, "404 No Messages")
		}
	}
}

// recipient returns the request that has got the next message, or has ended because that message is too large. It returns nil if no
// request hears either promptly.
func (p *pullModel) recipient() (found *waiter) {
	heard := func(w *waiter, what string) bool { return len(w.queue) > 0 && w.queue[0].String() == what }
	p.Await(prompt, func() bool {
		for _, w := range p.waiting {
			if w.bounded && p.nextSize() > w.bytesLeft && heard(w, w.remainder("409 Message Size Exceeds MaxBytes")) {
				found = w
				return true
			}
			if heard(w, describeDelivery(p.upcoming())) {
				found = w
			}
		}
		return found != nil
	})
	return found
}

// choose returns the request whose turn it is, or nil. The requests that it passes over for their thresholds lose their turn.
func (p *pullModel) choose() *waiter {
	if len(p.waiting) > 0 && p.policy == "prioritized" {
		return slices.MinFunc(p.waiting, func(a, b *waiter) int { return a.priority - b.priority })
	}

	// The message at hand counts as pending even if it is a redelivery.
	at := slices.IndexFunc(p.waiting, func(w *waiter) bool {
		unconditional := w.minPending == 0 && w.minAckPending == 0
		return unconditional || w.minPending > 0 && p.backlog() >= w.minPending || w.minAckPending > 0 && p.ackPending() >= w.minAckPending
	})
	if at < 0 {
		return nil
	}
	p.waiting = slices.Concat(p.waiting[at:], p.waiting[:at])
	return p.waiting[0]
}

// deliver expects the next message at a request, which then goes to the back of the queue or ends.
func (p *pullModel) deliver(w *waiter) {
	if w.bounded && p.nextSize() > w.bytesLeft {
		p.end(w, w.remainder("409 Message Size Exceeds MaxBytes"))
		return
	}

	d := p.upcoming()
	a := w.expect(p.nextDelivery(d.StreamSeq, d.Count, d.Pending))
	p.expectContents(a, d.StreamSeq)
	p.cursor, p.refused = max(p.cursor, d.StreamSeq), nil
	if !p.withoutAcks {
		p.outstanding = append(p.outstanding, a)
	}

	w.left--
	w.served = true
	if w.bounded {
		w.bytesLeft -= a.size()
	}
	p.remove(w)
	switch {
	case w.bounded && w.bytesLeft == 0:
	case w.left > 0:
		p.waiting = append(p.waiting, w)
	case w.bounded:
		w.expect(w.remainder("409 Batch Completed"))
	}
}

// expire expects the end of the requests that expire before a time.
func (p *pullModel) expire(before time.Duration) {
	for _, w := range slices.Clone(p.waiting) {
		if w.expiresAt != 0 && w.expiresAt < before {
			w.expectAt(w.expiresAt, w.remainder("408 Request Timeout"))
			p.remove(w)
		}
	}
}
