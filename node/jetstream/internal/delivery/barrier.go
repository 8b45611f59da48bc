package delivery

// "No Messages" is a read: a program that drains a queue stops at it. But a leader may have been replaced without knowing it, while its
// successor stores messages. So the status needs a read barrier that has begun after the request arrived.
//
// A request that finds nothing asks for that barrier, and is held until it has passed. It is then judged again, because the barrier may
// have applied further messages. A request that finds messages asks for none: the commit of its Deliver, or the confirmation of a delivery
// on credit, proves as much as a barrier. A stream with one voter passes a barrier at once.
//
// Arrivals, proposals and barriers are ordered by shared.lastToken, which only grows.

// barrier is what a consumer knows about the read barriers of its requests.
type barrier struct {
	// asked is the token of the newest barrier, or 0 if that has failed. passed is the token of the newest barrier or proposal that has
	// proved this server to be the leader.
	asked, passed uint64
	// held are the requests that have found nothing on arrival and wait for a barrier, oldest first. There are at most WaitingMax. No
	// Deliver counts on them, and they take no place under max_waiting.
	held queue
}

// covers reports whether the applied state has everything that was committed when a request arrived.
func (b *barrier) covers(arrival uint64) bool { return b.passed > arrival }

// pass notes that the leader has been confirmed at some time after a token was drawn.
func (b *barrier) pass(token uint64) { b.passed = max(b.passed, token) }

// passesBarrier reports whether a request that arrived at a token may be told that there are no messages. If not, the consumer is pumped
// again when that may have changed.
func (p *puller) passesBarrier(arrival uint64) bool {
	b, c := &p.barrier, p.consumer
	if !b.covers(arrival) && b.asked <= arrival {
		p.lastToken++
		b.asked = p.lastToken
		p.env.ConfirmLeader(c.key.group, c.key.id, b.asked)
	}
	return b.covers(arrival)
}

// barrierEnded takes the answer to any call of Env.ConfirmLeader. It sends nothing, because it may run within passesBarrier.
func (p *puller) barrierEnded(token uint64, leads bool) {
	switch {
	case leads:
		p.barrier.pass(token)
		p.consumer.mark()
	case token == p.barrier.asked:
		p.barrier.asked = 0
		p.consumer.backOff()
	}
}

// releaseHeld answers or queues the held requests whose barrier has passed, and repeats a barrier that has failed.
func (p *puller) releaseHeld() {
	b := &p.barrier
	if b.held.len() == 0 {
		return
	}
	if p.consumer.retryAt == 0 {
		p.passesBarrier(b.held.all()[b.held.len()-1].arrival)
	}

	for b.held.len() > 0 && b.covers(b.held.all()[0].arrival) {
		r := b.held.pop()
		p.consumer.active = p.now
		switch s := p.refuseHeld(); {
		case s == statusNone:
			p.enqueue(r)
		case s == statusNoMessages && p.mayPark(r.write):
			p.park(r)
		default:
			p.endParked(r, s)
		}
	}
}

// refuseHeld returns the status for a held request whose barrier has passed, or statusNone if it is to get messages.
func (p *puller) refuseHeld() status {
	// If max_ack_pending blocked the request in the queue, its client would time out because a message has come during the barrier.
	if state, exists := p.consumer.ahead(); exists && p.consumer.available(state) == 0 {
		return statusNoMessages
	}
	s := p.refuseNoWait(false)
	if s == statusNone && p.full() {
		return statusMaxWaiting
	}
	return s
}

// dismissHeld ends the held requests of a consumer that is no longer served here.
func (p *puller) dismissHeld(why status) {
	for p.barrier.held.len() > 0 {
		p.endParked(p.barrier.held.pop(), why)
	}
}
