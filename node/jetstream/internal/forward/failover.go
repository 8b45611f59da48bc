package forward

import (
	"maps"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/internal/outcomes"
	"weir/spec/ident"
)

// One procedure serves for a crash, a silent leader, a broken route and a step-down. It begins whenever the leader may have lost what it was
// sent: its session ends, it returns a message, or a later term is announced.
//
//  1. The relay holds back all messages for the group, and drains the server that had the earlier ones (relay.go). Whatever that server can
//     still answer arrives now. A silent one is given barrierNanos.
//  2. If anything is still outstanding, the relay asks the present leader for a report. That leader has applied all entries of earlier terms
//     that will ever be committed, so it knows which publishes are stored. It also withdraws the pull requests, in case it has them.
//  3. The relay answers the stored publishes itself, and queues the rest again, ahead of what it has held back. From now on it drops late
//     responses to the first attempts.
//
// Without a report, pull requests end with a status, and the other messages stay unanswered: error 10008 would say that they are not stored.

// inquiry asks the leader of a group for a report.
type inquiry struct {
	// oldest and newest bound the numbers of the outstanding messages.
	oldest, newest uint64
	// sameLeader says that the server which is asked has been sent them. It first has to apply what it has accepted.
	sameLeader bool
}

// report answers an inquiry.
type report struct {
	outcomes.Report
	// Term is the one in which the server leads.
	Term uint64
}

// failover is the state of steps 2 and 3 for one group.
type failover struct {
	// inquiring is set from the end of the drain until the report has come. It began at began.
	inquiring bool
	began     int64
	// asked is the server whose report is awaited, or 0. round numbers the inquiries, so that late reports are ignored.
	asked ident.Server
	round uint64
	// drainedFor is the leader that was known when the last barrier was sent.
	drainedFor ident.Server
	// unwithdrawn says that pull requests have been ended from here, and may still wait at a leader that could not be reached.
	unwithdrawn bool
}

// reportNanos is how long a leader that is being heard may take for its report.
const reportNanos = int64(10e9)

// beginInquiry begins step 2.
func (r *Relay) beginInquiry(group ident.Group, l *queue) {
	l.inquiring = true
	l.began = r.env.Now()
	l.asked = 0
	r.busy[group] = true
	r.kept.unsettled[group] = true
	r.inquire(group, l)
}

// inquire asks the leader for a report, unless there is none or it has been asked.
func (r *Relay) inquire(group ident.Group, l *queue) {
	o := &l.sent
	leader := r.env.Leader(group)
	if leader == l.asked {
		return
	}
	l.round++
	l.asked = leader
	if leader == 0 {
		return
	}

	// A leader answers a barrier while it hands over, and still delivers afterwards. Those deliveries must not be taken for late ones.
	drainedTooEarly := leader != o.leader && leader != l.drainedFor
	if drainedTooEarly && o.requests.hasPulls() && r.env.Alive(o.leader) && l.former(o.leader) == nil {
		l.inquiring = false
		l.asked = 0
		l.last = o.leader
		r.drain(group, l)
		return
	}

	round := l.round
	q := inquiry{oldest: o.oldestCommand(), newest: o.newest, sameLeader: leader == o.leader}
	r.env.SendInquiry(leader, group, q, func(answer *report) {
		switch {
		case r.queues[group] != l || l.round != round:
		case answer == nil:
			l.asked = 0 // it does not lead after all, so the next Tick or announcement asks again
		default:
			r.repeat(group, l, answer)
		}
	})
}

// repeat is step 3.
func (r *Relay) repeat(group ident.Group, l *queue, answer *report) {
	o := &l.sent
	o.superseded = o.newest
	o.endedPulls = o.newest
	o.applied = answer.Applied
	l.unwithdrawn = false

	// Answers can lead to new messages for this group. They queue up, because the inquiry has not ended yet.
	unkept := o.unkept
	taken := r.takeCommands(o)
	for i := range taken.all() {
		c := &taken.all()[i]
		if !c.done {
			m := taken.message(c)
			r.repeatCommand(group, l, c, &m, answer, c.number <= unkept[c.from])
		}
	}
	for _, k := range r.takeRequests(o) {
		if m, owed := r.remainderOf(k, answer.Term == o.term); owed {
			m.Until = r.nextDeadline(r.env.Now())
			r.keep(group, l, &l.returned, &m)
		}
	}
	r.endInquiry(group, l)
}

// repeatCommand answers a publish or an ack by a report, or queues it again. followed says that its connection has sent a later publish
// of which nothing is known.
func (r *Relay) repeatCommand(group ident.Group, l *queue, c *keptCommand, m *Message, answer *report, followed bool) {
	m.cameBack = true
	if c.isAck {
		m.repeated = true
		m.after = c.after
		r.keep(group, l, &l.returned, m)
		return
	}

	result, applied := answer.Find(c.number)
	// A leader of a later term than the one that reports could still store it.
	reportCovers := c.after >= answer.CompleteAfter && c.term <= answer.Term
	switch {
	case applied:
		r.env.Acknowledge(group, m, &result)
	case !c.dropped && (!reportCovers || !r.env.Captures(group, m)):
		// It may be stored: in an entry that the leader has not seen, or in a stream that has taken over its subject.
	case answer.Passed(c.number) || followed:
		// Its leader has refused it, or may have, and the answer was lost. Now it would be stored behind a later one.
		r.env.Refuse(group, m, tooLate)
	default:
		r.keep(group, l, &l.returned, m)
	}
}

// remainderOf returns what is left of a request, if anything. It ends a pull request that has expired.
func (r *Relay) remainderOf(k *keptRequest, sameTerm bool) (m Message, owed bool) {
	if r.abandoned(k) {
		return Message{}, false
	}
	m, owed = k.remainder(r.env.Now(), sameTerm)
	if !owed {
		r.env.SendStatus(&k.Message, k.timeoutStatus())
	}
	return m, owed
}

// takeCommands removes all commands from o and from the usage, and returns them.
func (r *Relay) takeCommands(o *outstanding) commands {
	taken := o.commands
	for i := range taken.all() {
		r.countCommand(o, &taken.all()[i], -1)
	}
	o.commands = commands{}
	o.unkept = nil
	return taken
}

// takeRequests removes all requests from o and from the usage, and returns them in order.
func (r *Relay) takeRequests(o *outstanding) (taken []*keptRequest) {
	for _, number := range o.requests.numbers() {
		k := r.takeRequest(&o.requests, number)
		o.requestBytes -= k.cost()
		taken = append(taken, k)
	}
	return taken
}

// endInquiry lets the messages of a group go on.
func (r *Relay) endInquiry(group ident.Group, l *queue) {
	l.inquiring = false
	l.asked = 0
	l.round++
	l.requeue(l.returned)
	l.returned = nil
	r.forward(group, l)
}

// pursueInquiry asks again, or gives up if no leader has reported in time.
func (r *Relay) pursueInquiry(now int64, group ident.Group, l *queue) {
	r.inquire(group, l)
	if !l.inquiring {
		return
	}

	patience := RelayWaitNanos
	if l.asked != 0 && r.env.Alive(l.asked) {
		patience = reportNanos
		l.extendedUntil = now + RelayWaitNanos // the leader is only slow
	}
	switch {
	case now-l.began >= patience:
		r.abandonInquiry(group, l)
	case r.env.Down(group):
		r.endPulls(l, jsapi.StatusLeadershipChange)
	}
}

// abandonInquiry answers what can be answered without a report, and forgets the rest.
func (r *Relay) abandonInquiry(group ident.Group, l *queue) {
	r.endPulls(l, jsapi.StatusLeadershipChange)
	r.takeRequests(&l.sent)
	r.refuseDropped(group, &l.sent, tooLate)
	r.endInquiry(group, l)
}

// refuseDropped removes all commands, and refuses the publishes that are known not to be stored.
func (r *Relay) refuseDropped(group ident.Group, o *outstanding, why refusal) {
	taken := r.takeCommands(o)
	for i := range taken.all() {
		if c := &taken.all()[i]; c.dropped && !c.done {
			r.env.Refuse(group, new(taken.message(c)), why)
		}
	}
}

// endPulls ends the outstanding pull requests with a status.
func (r *Relay) endPulls(l *queue, status string) {
	o := &l.sent
	var ended []*keptRequest
	for _, number := range o.requests.numbers() {
		if o.requests.byNumber[number].isPull {
			k := r.takeRequest(&o.requests, number)
			o.requestBytes -= k.cost()
			ended = append(ended, k)
		}
	}
	if len(ended) == 0 {
		return
	}

	o.endedPulls = o.newest
	l.unwithdrawn = true
	for _, k := range ended {
		if !r.abandoned(k) {
			r.env.SendStatus(&k.Message, header.AppendEnd(statusLine(status)))
		}
	}
}

// withdrawEndedPulls tells a leader that has come back within reach not to serve the pull requests that were ended meanwhile.
func (r *Relay) withdrawEndedPulls(group ident.Group, l *queue) {
	leader := r.env.Leader(group)
	if !l.unwithdrawn || leader == 0 {
		return
	}
	l.unwithdrawn = false
	r.env.SendInquiry(leader, group, inquiry{oldest: l.sent.newest + 1, newest: l.sent.endedPulls}, func(*report) {})
}

// leaderLost begins the failover of the groups whose outstanding messages are with a server whose session has ended.
func (r *Relay) leaderLost(server ident.Server) {
	var groups []ident.Group
	for group, l := range r.queues { // order-free: sorted below
		if l.last != server {
			continue
		}
		l.sent.applied = 0 // the server may come back with less of its log
		if !l.sent.empty() {
			groups = append(groups, group)
		}
	}

	slices.Sort(groups)
	for _, group := range groups {
		if l := r.queues[group]; l != nil {
			r.drain(group, l)
		}
	}
}

// tickOutstanding pursues the inquiries, and has the leaders confirm the commands that get no response.
func (r *Relay) tickOutstanding(now int64) {
	for _, group := range slices.Sorted(maps.Keys(r.kept.unsettled)) {
		l := r.queues[group]
		switch {
		case l == nil: // an earlier response has removed the group
		case l.inquiring:
			r.pursueInquiry(now, group, l)
		case l.sent.commands.empty():
			r.takeCommands(&l.sent) // frees their buffers
			delete(r.kept.unsettled, group)
		default:
			// Most publishes are answered within a tick, and need no confirmation.
			if l.sent.oldestCommand() <= l.sent.ticked {
				r.confirm(group, l)
			}
			l.sent.ticked = l.sent.newest
		}
	}
}

// confirm asks the leader to say when it has applied or refused all commands so far, and then releases them. Most acks have no reply
// subject, so nothing else shows that they are safe.
func (r *Relay) confirm(group ident.Group, l *queue) {
	o := &l.sent
	if l.last == 0 || l.draining || o.confirming == l.last {
		return
	}

	leader, through := l.last, o.newest
	o.confirming = leader
	r.env.SendConfirm(leader, group, func(applied uint64, confirmed bool) {
		if o.confirming == leader {
			o.confirming = 0
		}
		switch {
		case r.queues[group] != l:
		case confirmed:
			o.applied = applied
			r.releaseThrough(group, l, through)
		case l.last == leader:
			r.drain(group, l)
		}
	})
}

func (r *Relay) releaseThrough(group ident.Group, l *queue, number uint64) {
	o := &l.sent
	for i := range o.commands.all() {
		if c := &o.commands.all()[i]; c.number <= number {
			c.done = true
		}
	}
	maps.DeleteFunc(o.unkept, func(_ ident.Conn, follows uint64) bool { return follows <= number })
	r.commandsReleased(group, l)
}

// commandsReleased lets the publishes go on that have waited for room.
func (r *Relay) commandsReleased(group ident.Group, l *queue) {
	r.trimCommands(&l.sent)
	if l.paced {
		r.forward(group, l)
	}
}

// Responded takes note of a response to a message that was kept here, and reports whether its client is to get it. applied is an index that
// its sender has applied. lost says that it ends a pull request, or refuses a publish, only because that server stops leading.
func (r *Relay) Responded(at *address, applied uint64, m *bridge.Message, lost bool) (deliver bool) {
	if at.kind == kindLocalPull {
		return r.respondedLocally(at, m, lost)
	}
	l := r.queues[at.group]
	if l == nil {
		return true // the stream has been deleted, and its leader says so
	}

	o := &l.sent
	if at.number <= o.superseded || at.kind == kindPull && at.number <= o.endedPulls {
		return false
	}
	o.applied = applied

	if at.kind == kindPublish || at.kind == kindAck {
		return r.commandAnswered(at, l, lost)
	}

	k := o.requests.byNumber[at.number]
	switch {
	case k == nil:
	case lost:
		// The request stays outstanding, and the report of the next leader takes it there.
		r.drain(at.group, l)
		return false
	case k.count(m):
		o.requestBytes -= r.releaseRequest(&o.requests, at.number)
	}
	return true
}

func (r *Relay) commandAnswered(at *address, l *queue, lost bool) (deliver bool) {
	c := l.sent.commands.find(at.number)
	switch {
	case c == nil:
	case lost:
		// It stays outstanding, so that it is repeated in its place among those whose fate is still open.
		c.dropped = true
		r.drain(at.group, l)
		return false
	default:
		c.done = true
		r.commandsReleased(at.group, l)
	}
	return true
}

func (r *Relay) respondedLocally(at *address, m *bridge.Message, lost bool) (deliver bool) {
	k := r.kept.local.byNumber[at.number]
	switch {
	case k == nil:
	case lost:
		if rest, owed := r.remainderOf(r.takeRequest(&r.kept.local, at.number), false); owed {
			r.Send(r.env.Now(), at.group, &rest)
		}
		return false
	case k.count(m):
		r.releaseRequest(&r.kept.local, at.number)
	}
	return true
}

// ReturnedKept requeues a kept message that a server did not accept. m has the client's own reply subject.
func (r *Relay) ReturnedKept(now int64, from ident.Server, at *address, m *Message) {
	l := r.queues[at.group]
	if l == nil || l.last != from || at.number <= l.sent.superseded {
		return // the report of the next leader decides, or has decided
	}

	o := &l.sent
	c := o.commands.find(at.number)
	if c != nil {
		c.done = true
		r.trimCommands(o)
	}
	if o.requests.byNumber[at.number] != nil {
		o.requestBytes -= r.releaseRequest(&o.requests, at.number)
	}

	m.repeated = at.repeated
	m.after = at.after
	r.Returned(now, from, at.group, m)
}

// forgetOutstanding drops what is kept for a deleted group. Its leader answers the messages, unless it has been lost.
func (r *Relay) forgetOutstanding(group ident.Group, l *queue) {
	delete(r.kept.unsettled, group)
	r.refuseDropped(group, &l.sent, groupDeleted)

	leaderLost := l.inquiring || l.draining
	if leaderLost {
		r.endPulls(l, jsapi.StatusConsumerDeleted)
	}
	for _, k := range r.takeRequests(&l.sent) {
		if leaderLost {
			r.env.Refuse(group, &k.Message, groupDeleted)
		}
	}
}
