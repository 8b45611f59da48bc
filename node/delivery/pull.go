package delivery

import (
	"slices"

	"weir/model/consumer"
	"weir/model/jsapi/jspull"
	"weir/spec/ident"
)

// PullRequest is a message that asks for messages of a consumer.
type PullRequest struct {
	// Group and Consumer identify the consumer.
	Group    ident.Group
	Consumer uint64
	// Reply is where messages go. Without one the request is ignored.
	Reply string
	// Body is the body of CONSUMER.MSG.NEXT, or what follows +NXT in an acknowledgement. Nothing is kept of it.
	Body []byte
}

// Pull takes a pull request.
func (d *Desk) Pull(now int64, r PullRequest) {
	d.now = now
	l := d.find(r.Group, r.Consumer)
	if l == nil || r.Reply == "" {
		return
	}
	if d.sending > 0 {
		d.postponed = append(d.postponed, postponed{l.key, r.Reply, string(r.Body)})
		return
	}
	if refusal := l.pull.admit(r.Reply, r.Body); refusal != "" {
		d.sendText(r.Group, []byte(r.Reply), refusal)
	}
}

// postponed is a pull request that arrived out of a message that was being sent.
type postponed struct {
	key         key
	reply, body string
}

// puller holds the waiting requests of a pull consumer and assigns messages to them.
type puller struct {
	*shared
	line *line

	// waiting are the requests that may still be assigned messages.
	waiting queue
	// swept is the position in waiting at which dropUninterested continues.
	swept int
	// pin is the pinned client, with the priority policy pinned_client.
	pin pin
	// backlog is the state of the consumer before the next message of a priority group.
	backlog backlog
}

// admit queues a request, or returns the status that refuses it.
func (p *puller) admit(reply string, body []byte) (refusal string) {
	if p.line.config.Push() {
		return statuses[statusPushBased].text
	}
	parsed, refusal := jspull.Parse(body)
	if refusal == "" {
		refusal = parsed.Check(p.line.config)
	}
	if refusal != "" {
		return refusal
	}
	if refusal = p.admitPinned(&parsed); refusal != "" {
		return refusal
	}
	p.line.active = p.now
	if parsed.NoWait {
		if s := p.refuseNoWait(&parsed); s != statusNone {
			return statuses[s].text
		}
	}
	r := p.claim(reply)
	r.terms = termsOf(&parsed)
	r.left, r.bytesLeft, r.bounded, r.noWait = parsed.Batch, parsed.MaxBytes, parsed.MaxBytes > 0, parsed.NoWait
	if parsed.Expires < 0 {
		p.end(r, statusRequestTimeout)
		return ""
	}
	if p.full() {
		p.recycle(r)
		if parsed.IdleHeartbeat > 0 {
			return "" // The client notices the missing heartbeats. An answer would make it ask again at once.
		}
		return statuses[statusMaxWaiting].text
	}
	if parsed.Expires > 0 {
		r.expiresAt = after(p.now, int64(parsed.Expires))
	}
	if parsed.IdleHeartbeat > 0 {
		r.heartbeatNanos = int64(parsed.IdleHeartbeat)
		r.heartbeatAt = after(p.now, r.heartbeatNanos)
	}
	p.waiting.push(r)
	p.line.arm(r.expiresAt)
	p.line.arm(r.heartbeatAt)
	p.line.mark()
	return ""
}

// refuseNoWait holds a request that does not want to wait against what there is to deliver and who waits before it.
func (p *puller) refuseNoWait(r *jspull.Request) status {
	state := p.line.state()
	if state == nil {
		return statusConsumerDeleted
	}
	pending := state.NumPending() + uint64(state.NumQueued())
	if pending == 0 {
		if r.Expires == 0 {
			return statusNoMessages
		}
		return statusNone
	}
	if pending >= p.waiting.wanted {
		return statusNone
	}
	p.dropUninterested(p.waiting.len())
	if pending < p.waiting.wanted {
		return statusRequestsPending
	}
	return statusNone
}

// full reports whether the consumer has as many waiting requests as it may have, after forgetting those that are over.
func (p *puller) full() bool {
	most := p.line.config.MaxWaiting
	if most <= 0 {
		most = WaitingDefaultMax
	}
	most = min(most, WaitingMax)
	if p.waiting.len() < most {
		return false
	}
	if len(p.line.proposals) == 0 && most <= WaitingDefaultMax { // many requests expire by the timer alone
		p.expire()
	}
	p.dropUninterested(p.waiting.len())
	return p.waiting.len() >= most
}

// pump proposes a Deliver for the requests that wait. One for all of them suffices: the messages are dealt out when
// they come, one to each request in turn. A request with a bound of bytes needs one of its own.
func (p *puller) pump(state *consumer.State) {
	if state.Paused() {
		if len(p.line.proposals) == 0 {
			p.endNoWait()
		}
		return
	}
	available := uint64(state.NumQueued())
	if !state.AtMaxAckPending() {
		available += state.NumPending()
	}
	if available == 0 {
		if nothingLeft(state) && len(p.line.proposals) == 0 {
			p.endNoWait()
		}
		return
	}
	if p.grouped() {
		p.pumpGroup(state, available)
		return
	}
	promised := p.line.promised()
	if uint64(promised) >= available {
		return
	}
	p.dropUninterested(int(min(available, DeliverBatchMax)))
	if p.waiting.len() == 0 {
		return
	}
	if head := p.waiting.all()[0]; head.bounded {
		if head.unsent > 0 || promised > 0 {
			return // Its turn, and how many bytes are left, is known once these are sent, which pumps again.
		}
		count := 1
		if p.waiting.len() == 1 {
			count = head.left
		}
		if count = p.line.pace.replaying(state, count); count > 0 {
			p.proposeAlone(head, count)
		}
		return
	}
	if count := p.line.pace.replaying(state, p.sharedCount(promised)); count > 0 {
		p.line.propose(nil, count, 0)
	}
}

// proposeAlone proposes a Deliver for one request. The state of a consumer measures whole messages: where only headers are delivered
// a request with a bound of bytes gets one message at a time instead, and ends when the bound is reached.
func (p *puller) proposeAlone(r *request, count int) {
	if r.bounded && p.line.config.HeadersOnly {
		p.line.propose(r, 1, 0)
		return
	}
	p.line.propose(r, count, r.bytesLeft)
}

// sharedCount is how many messages the requests at the head of the queue can take, beside those that are promised, before
// one with a bound of bytes has its turn.
func (p *puller) sharedCount(promised int) int {
	most := DeliverBatchMax + promised
	total := 0
	all := p.waiting.all()
	for i, r := range all[:min(len(all), most)] { // each can take one at least
		if r.bounded {
			return i - promised
		}
		total = min(total+r.left, most)
	}
	return total - promised
}

// assign deals the next message of a proposal out to a request, nil when there is none to take it.
func (p *puller) assign(from *proposal) *request {
	r := from.exclusive
	switch {
	case r != nil && (r.ended || r.lost || r.left == 0):
		return nil
	case r != nil:
		p.remove(r)
	case p.grouped():
		r = p.nextInGroup()
	default:
		r = p.nextUnbounded()
	}
	if r == nil {
		return nil
	}
	r.left--
	r.unsent++
	r.got = true
	if r.left > 0 {
		p.waiting.push(r)
	}
	return r
}

// nextUnbounded takes the first request without a bound of bytes out of the queue.
func (p *puller) nextUnbounded() *request {
	for i, r := range p.waiting.all() {
		if r.bounded {
			continue
		}
		if i == 0 {
			return p.waiting.pop()
		}
		p.remove(r)
		return r
	}
	return nil
}

func (p *puller) remove(r *request) {
	if p.waiting.len() > 0 && p.waiting.all()[0] == r {
		p.waiting.pop()
		return
	}
	p.waiting.filter(func(o *request) bool { return o != r })
}

// end tells a request, which is not queued, that nothing more will come. The status follows the messages that are on
// their way.
func (p *puller) end(r *request, s status) {
	r.ended = true
	if p.line.out.len() == 0 {
		p.sendStatus(r, s)
		p.recycle(r)
		return
	}
	p.line.out.push(item{request: r, status: s})
}

// expire ends the requests whose time is over.
func (p *puller) expire() {
	p.waiting.filter(func(r *request) bool {
		if r.expiresAt == 0 || p.now < r.expiresAt {
			return true
		}
		p.line.active = max(p.line.active, r.expiresAt)
		p.end(r, statusRequestTimeout)
		return false
	})
}

// endNoWait ends the requests that do not want to wait for more.
func (p *puller) endNoWait() {
	p.waiting.filter(func(r *request) bool {
		if !r.impatient() {
			return true
		}
		p.line.active = p.now
		p.end(r, statusNoMessages)
		return false
	})
}

// dropUninterested forgets those among the first n requests that nobody listens for any more. It looks at sweepMax of them
// at most, and at the next ones when it is called again.
func (p *puller) dropUninterested(n int) {
	all := p.waiting.all()
	all = all[:min(n, len(all))]
	if len(all) > sweepMax {
		from := p.swept % len(all)
		p.swept = from + sweepMax
		all = all[from:min(from+sweepMax, len(all))]
	}
	lost := false
	for _, r := range all {
		if !p.world.HasInterest(p.line.key.group, r.inbox) {
			r.lost, lost = true, true
		}
	}
	if !lost {
		return
	}
	p.waiting.filter(func(r *request) bool {
		if r.lost && r.unsent == 0 && p.line.exclusive() != r {
			p.recycle(r)
			return false
		}
		return !r.lost
	})
}

// dismiss ends every waiting request at once.
func (p *puller) dismiss(s status) {
	p.waiting.filter(func(r *request) bool {
		r.ended = true
		p.sendStatus(r, s)
		return false
	})
}

// heartbeat sends the heartbeats that are due to idle requests. One that does not want to wait, and still does since
// max_ack_pending is reached, gets its end instead: it was left the time for an acknowledgement.
func (p *puller) heartbeat() {
	if len(p.line.proposals) == 0 && slices.ContainsFunc(p.waiting.all(), func(r *request) bool {
		return r.impatient() && r.heartbeatAt != 0 && p.now >= r.heartbeatAt
	}) {
		p.endNoWait()
	}
	for _, r := range p.waiting.all() {
		if r.heartbeatAt == 0 || p.now < r.heartbeatAt {
			continue
		}
		r.heartbeatAt = after(p.now, r.heartbeatNanos)
		if p.world.HasInterest(p.line.key.group, r.inbox) {
			p.line.out.sendHeartbeat(r.inbox, nil)
		}
	}
}

// abandon takes a message away from a request that nobody listens for, and ends the request.
func (p *puller) abandon(r *request) {
	r.unsent--
	if !r.lost {
		r.lost = true
		p.remove(r)
	}
}

// substitute returns the next request that can take the message of one that is gone. Those with a bound of bytes are passed
// over: the message was not measured for them.
func (p *puller) substitute() *request {
	if p.grouped() {
		return nil // it was meant for this one
	}
	r := p.nextUnbounded()
	if r == nil {
		return nil
	}
	r.left--
	r.unsent++
	r.got = true
	if r.left > 0 {
		p.waiting.push(r)
	}
	return r
}

// sent keeps account of a message that was sent to a request, and ends the request when it has got everything.
func (p *puller) sent(r *request, size int) {
	p.line.active = p.now // who waited for long works on the message now, and has the whole threshold for that
	r.unsent--
	if r.heartbeatNanos > 0 {
		r.heartbeatAt = after(p.now, r.heartbeatNanos)
	}
	if r.bounded {
		r.bytesLeft = max(r.bytesLeft-size, 0)
		if r.bytesLeft == 0 && r.left > 0 {
			p.remove(r) // before left changes: the queue subtracts it from its sum
			r.left = 0
		}
	}
	if r.left > 0 || r.unsent > 0 || r.ended {
		return
	}
	r.ended = true
	if r.bounded && r.bytesLeft > 0 {
		p.sendStatus(r, statusBatchCompleted)
	}
	if p.line.exclusive() != r {
		p.recycle(r)
	}
}
