package delivery

import (
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/spec/assert"
	"weir/spec/ident"
)

// line is the leader's delivery state for one consumer.
type line struct {
	*shared
	key key
	// stream and name stand in the subjects for acks and flow control. The first scopeBytes of stream are World.ReplyScope.
	stream, name string
	scopeBytes   int
	config       *jsapi.ConsumerConfig

	pull puller  // stays empty for a push consumer
	push *pusher // nil for a pull consumer
	pace pacer
	out  outbox

	// proposals are the Delivers in flight, InFlightMax at most. Requests do not expire while there are any, because they may
	// bring messages for them.
	proposals []proposal
	// active is when a client last showed interest, delivered when a message was last sent.
	active, delivered int64
	// armed is the deadline in the heap that counts, 0 for none; ticked is when tick was last called.
	armed, ticked int64
	// retryAt is when proposals may be made again after one was refused; 0 when they may be made.
	retryAt int64
	// overdue says that requests may have expired while a proposal was under way.
	overdue bool
	// expected says that a message for the consumer was proposed in this step; see Desk.Expect.
	expected bool
	// marked says that the line is in the list of those that may propose.
	marked, closed bool
}

func newLine(s *shared, k key, state *consumer.State) *line {
	scope := s.world.ReplyScope(k.group)
	l := &line{shared: s, key: k, stream: scope + state.Stream(), scopeBytes: len(scope), name: state.Name(), active: s.now, delivered: s.now}
	l.pull = puller{shared: s, line: l}
	l.pace = newPacer(l, state)
	l.out = outbox{shared: s, line: l}
	return l
}

// state returns the applied state of the consumer, or nil if it was deleted.
func (l *line) state() *consumer.State { return l.world.Consumer(l.key.group, l.key.id) }

// configure makes the line follow the configuration of its consumer.
func (l *line) configure(state *consumer.State) {
	before := l.config
	l.config = state.Config()
	if before != nil && before.InactiveThreshold != l.config.InactiveThreshold {
		l.active = l.now // otherwise a new inactive threshold could delete an idle consumer immediately
		if l.push != nil {
			l.push.idleSince = l.now
		}
	}
	if l.config.PriorityPolicy != jsapi.PriorityPinnedClient {
		l.pull.pin = pin{}
	}
	l.pace.configure()
	if l.config.Push() {
		l.configurePush()
	}
	l.mark()
	l.rearm()
}

// mark notes that a line may have something to propose.
func (l *line) mark() {
	if !l.marked {
		l.marked = true
		l.ready = append(l.ready, l)
	}
}

// proposal is a Deliver that was proposed and not yet applied.
type proposal struct {
	token uint64
	// count is how many more messages it may bring.
	count int
	// exclusive is the only request that the proposal serves, or nil if it is shared. An exclusive proposal is the only one in flight.
	exclusive *request
}

// proposed returns the proposal with the token, nil when it is not under way.
func (l *line) proposed(token uint64) *proposal {
	for i := range l.proposals {
		if l.proposals[i].token == token {
			return &l.proposals[i]
		}
	}
	return nil
}

// withdraw forgets the proposal with the token.
func (l *line) withdraw(token uint64) {
	l.proposals = slices.DeleteFunc(l.proposals, func(p proposal) bool { return p.token == token })
}

// promised is how many messages the proposals under way may bring.
func (l *line) promised() int {
	total := 0
	for i := range l.proposals {
		total += l.proposals[i].count
	}
	return total
}

// exclusive returns the request that has a proposal of its own under way, or nil.
func (l *line) exclusive() *request {
	if len(l.proposals) == 0 {
		return nil
	}
	return l.proposals[0].exclusive
}

// pump proposes a Deliver if a client is waiting and messages are available.
func (l *line) pump() {
	expected := l.expected
	l.expected = false
	if l.withoutAcks() {
		l.out.confirmSent()
	}
	switch {
	case len(l.proposals) == InFlightMax || l.exclusive() != nil:
		return
	case l.pace.waitUntil > l.now && !l.pace.inGap: // a gap is measured again, as another message may be next by now
		return
	case l.overdue || l.retryAt != 0 || l.out.len() > OutgoingMax || !l.out.giveBackRest():
		return
	}
	state := l.state()
	if state == nil {
		return
	}
	expected = expected && l.waits(state)
	if l.push != nil {
		l.push.pump(state, expected)
		return
	}
	l.pull.pump(state, expected)
}

// allowed returns how many of the wanted messages may be proposed now.
func (l *line) allowed(state *consumer.State, wanted int) int {
	if state.NumAckPending() >= consumer.AckPendingMax && state.AtMaxAckPending() {
		// Deliver does not enforce this bound, and would continue with new messages after the redeliveries.
		if wanted = min(wanted, state.NumQueued()-l.promised()); wanted <= 0 {
			return 0
		}
	}
	return l.pace.replaying(state, wanted)
}

// propose proposes a Deliver with the given limits on messages and bytes.
func (l *line) propose(exclusive *request, count, maxBytes int) {
	l.lastToken++
	token := l.lastToken
	count = min(count, DeliverBatchMax)
	assert.True(exclusive == nil || len(l.proposals) == 0, "a request with its own Deliver is served alone")
	l.proposals = append(l.proposals, proposal{token: token, count: count, exclusive: exclusive})
	l.command = command.Command{Kind: command.Deliver, Consumer: l.key.id, Token: token, Count: uint64(count),
		MaxBytes: uint64(maxBytes), Span: consumer.SpanMax}
	if !l.world.Propose(l.key.group, &l.command) {
		l.retryLater(token)
	}
}

// retryLater gives a proposal of the line up and tries again after a while.
func (l *line) retryLater(token uint64) {
	l.withdraw(token)
	l.retryAt = l.now + RetryNanos
	l.arm(l.retryAt)
}

// Dropped reports that a Deliver will never be applied or that its outcome is unknown.
func (d *Desk) Dropped(now int64, group ident.Group, id, token uint64) {
	d.now = now
	l := d.find(group, id)
	if l == nil || l.proposed(token) == nil {
		return
	}
	l.retryLater(token)
	l.catchUp()
}

// catchUp runs the work that was deferred until no proposal is in flight.
func (l *line) catchUp() {
	if l.overdue && len(l.proposals) == 0 {
		l.overdue = false
		l.pull.expire()
		l.rearm()
	}
	l.mark()
}

// tick acts on the deadlines of a line that have passed.
func (l *line) tick() {
	l.ticked = l.now
	if l.retryAt != 0 && l.now >= l.retryAt {
		l.retryAt = 0
		l.mark()
	}
	if l.pace.waitUntil != 0 && l.now >= l.pace.waitUntil {
		l.pace.waitUntil = 0
		l.mark()
	}
	if l.out.heldUntil != 0 && l.now >= l.out.heldUntil {
		l.out.drain()
	}
	l.pull.expirePin()
	if len(l.proposals) > 0 {
		l.overdue = true
	} else {
		l.pull.expire()
	}
	if l.push != nil {
		l.push.heartbeat()
	} else {
		l.pull.heartbeat()
	}
	l.retire()
	l.rearm()
}

// deadline is the earliest time at which tick has something to do; 0 when there is none.
func (l *line) deadline() int64 {
	next := l.retryAt
	at := func(t int64) {
		if t != 0 && (next == 0 || t < next) {
			next = t
		}
	}
	at(l.pace.waitUntil)
	at(l.out.heldUntil)
	at(l.pull.pin.until)
	for _, r := range l.pull.waiting.all() {
		if !l.overdue {
			at(r.expiresAt)
		}
		at(r.heartbeatAt)
	}
	if l.push != nil {
		at(l.push.heartbeatAt)
	}
	at(l.idleAt())
	return next
}

// threshold returns for how long the consumer may be idle, or 0 for ever. As in nats-server, the client of a pull consumer has some time
// for its next request however short the configured threshold is.
func (l *line) threshold() int64 {
	threshold := int64(l.config.InactiveThreshold)
	if threshold > 0 && l.push == nil {
		return max(threshold, pullIdleNanosMin)
	}
	return threshold
}

// idleAt is when the consumer has to be looked at for inactivity; 0 when it never ends by itself.
func (l *line) idleAt() int64 {
	threshold := l.threshold()
	switch {
	case threshold <= 0 || l.push != nil && l.push.active:
		return 0
	case l.push != nil:
		return after(l.push.idleSince, threshold)
	case l.pull.waiting.len() > 0:
		return after(l.now, threshold)
	}
	return after(l.active, threshold)
}

// retire proposes to delete a consumer that has been idle for its inactive threshold. Messages that a pull client may still be processing
// extend the threshold by their ack wait.
func (l *line) retire() {
	threshold := l.threshold()
	if threshold <= 0 {
		return
	}
	if l.push != nil {
		if l.push.active || l.now < after(l.push.idleSince, threshold) {
			return
		}
		l.push.idleSince = l.now
		if l.world.Feeds(l.key.group, l.key.id) {
			return
		}
	} else {
		if l.now < after(l.active, threshold) {
			return
		}
		l.pull.dropUninterested(l.pull.waiting.len())
		if l.pull.waiting.len() > 0 {
			l.active = l.now // there is interest: the threshold counts from when it ends
			return
		}
		state := l.state()
		if state != nil && state.NumAckPending() > 0 && l.now < after(after(l.delivered, longestWait(l.config)), threshold) {
			l.active = after(l.delivered, longestWait(l.config))
			return
		}
		l.active = l.now
	}
	l.command = command.DeleteConsumerArgs{Name: l.name, ID: l.key.id}.Command()
	l.world.Propose(l.key.group, &l.command)
}

// longestWait is the longest time that the consumer gives a client to acknowledge.
func longestWait(c *jsapi.ConsumerConfig) int64 {
	wait := c.AckWait
	for _, d := range c.BackOff {
		wait = max(wait, d)
	}
	return int64(wait)
}

// after returns at+nanos, saturating on overflow.
func after(at, nanos int64) int64 {
	const never = 1<<63 - 1
	if nanos > never-max(at, 0) {
		return never
	}
	return at + nanos
}

// Active reports that a client of a consumer did something, such as an acknowledgement.
func (d *Desk) Active(now int64, group ident.Group, id uint64) {
	if l := d.find(group, id); l != nil {
		l.active = now
	}
}

// nothingLeft reports whether a consumer has neither new messages nor redeliveries.
func nothingLeft(state *consumer.State) bool {
	return state.NumPending() == 0 && state.NumQueued() == 0
}
