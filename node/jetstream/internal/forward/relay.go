package forward

import (
	"slices"

	"weir/spec/ident"
)

// Only the server that received a message from the client queues it, for a bounded time; the target accepts or returns it immediately. To
// preserve order, nothing is sent to a new leader until the previous one is drained: it has answered a barrier, and so has accepted or
// returned everything sent to it.
//
// If that takes too long, the previous leader is overdue: later messages go on, and the publishes that it still returns are refused.
// Order is lost in one case: none of the messages has reached the overdue server yet, and it leads again when they do.
//
// A message is resent only if it was returned. One that was lost with a server may have been stored.

// Limits on the queued messages of all groups. The timeout covers an election or two and is shorter than clients wait.
const (
	RelayWaitingMax      = 10_000
	RelayWaitingBytesMax = 64 << 20
	RelayWaitNanos       = int64(4e9)
)

// reserveDivisor gives the part of these limits that each account may use even if others have exhausted them.
const reserveDivisor = 8

// usage counts queued messages and their bytes.
type usage struct{ waiting, bytes int }

// admits reports whether m fits within 1/divisor of the limits.
func (u usage) admits(m *Message, divisor int) bool {
	return u.waiting < RelayWaitingMax/divisor && u.bytes+m.bytes() <= RelayWaitingBytesMax/divisor
}

// Message is a client message for the leader of a group. Its slices are valid only during the call.
type Message struct {
	// Request marks an API request or ack, as opposed to a message to store.
	Request bool
	// Account is the name of the client's account.
	Account string
	// Subject, Reply, Header and Payload are the message.
	Subject, Reply, Header, Payload []byte
	// MsgSubject is the subject to store, if it differs from the one routed to, as for a consumer's delivery.
	MsgSubject []byte
	// Client describes the client in JSON, for audits; it may be empty.
	Client []byte
	// From is the connection that it came on; 0 when that is not known.
	From ident.Conn
	// Until is the monotonic deadline; 0 starts a new timeout.
	Until int64
}

func (m *Message) bytes() int {
	return len(m.Account) + len(m.Subject) + len(m.MsgSubject) + len(m.Reply) + len(m.Header) + len(m.Payload) + len(m.Client)
}

// relayEnv is the part of the server that a relay uses.
type relayEnv interface {
	// Self is this server.
	Self() ident.Server
	// Leader is the server that leads the group and takes messages now, as far as is known here; 0 without one.
	Leader(group ident.Group) ident.Server
	// Execute executes a message on this server, which leads the group.
	Execute(group ident.Group, m *Message)
	// Pass sends a message to another server. It returns false if the flow control window is full.
	Pass(to ident.Server, group ident.Group, m *Message) bool
	// SendBarrier calls Relay.Drained once the server has taken or returned all that was passed to it, or is gone. It may call
	// Relay.Overdue before that.
	SendBarrier(server ident.Server, group ident.Group)
	// Refuse tells the client that its message could not be delivered.
	Refuse(group ident.Group, m *Message)
}

// Relay is the relay of one server. It is not safe for concurrent use.
type Relay struct {
	env    relayEnv
	queues map[ident.Group]*queue
	// busy are the groups whose messages have to wait behind others.
	busy map[ident.Group]bool
	// usage is the sum over accounts.
	usage
	accounts map[string]usage
	// senders are the servers that pass messages to this one.
	senders map[ident.Group][]sender
}

// queue is the queue for the leader of one group.
type queue struct {
	// last is the server that has been sent messages and has not been drained since; 0: none.
	last ident.Server
	// overdue are the servers that were sent a barrier and are no longer waited for. They get nothing until they are drained, so that
	// their late returns cannot be mistaken for returns of newer messages.
	overdue []ident.Server
	// draining says that last was sent a barrier, forwarding that held is being passed on.
	draining, forwarding bool
	// backoff is a server that returned a message. It is not tried again until the leader changes or the next Tick.
	backoff ident.Server
	// returned are the messages that came back since last was sent a barrier, held those behind them, in order.
	returned, held []Message
}

// newRelay makes the relay of a server.
func newRelay(w relayEnv) *Relay {
	return &Relay{
		env: w, queues: map[ident.Group]*queue{}, busy: map[ident.Group]bool{}, accounts: map[string]usage{}, senders: map[ident.Group][]sender{},
	}
}

// Waiting is how many messages wait.
func (r *Relay) Waiting() int { return r.waiting }

// Busy reports whether the group has queued messages, so that new ones must use the relay even on the leader.
func (r *Relay) Busy(group ident.Group) bool { return len(r.busy) > 0 && r.busy[group] }

// Send forwards a message to the group's leader, or queues it if there is none or earlier messages are waiting.
func (r *Relay) Send(now int64, group ident.Group, m *Message) {
	if m.Until == 0 {
		m.Until = now + RelayWaitNanos
	}
	if !r.Busy(group) && r.deliver(group, m) {
		return
	}
	r.keep(group, m, false)
}

// Returned requeues a message that a server did not accept. A publish that comes back too late to keep its order is refused.
func (r *Relay) Returned(now int64, from ident.Server, group ident.Group, m *Message) {
	if m.Until <= 0 || m.Until > now+RelayWaitNanos {
		m.Until = now + RelayWaitNanos
	}
	l := r.queue(group)
	switch {
	case l.last == from:
		l.backoff = from
		r.keep(group, m, true)
		r.drain(group, l)
	case m.Request:
		r.keep(group, m, false)
	default: // that server is overdue, so later publishes may have been stored already
		r.env.Refuse(group, m)
	}
}

// Drained records that a server has accepted or returned everything relayed to it for the group.
func (r *Relay) Drained(server ident.Server, group ident.Group) {
	l := r.queues[group]
	switch {
	case l == nil:
	case l.draining && l.last == server:
		r.resume(group, l)
	case slices.Contains(l.overdue, server):
		l.overdue = slices.DeleteFunc(l.overdue, func(s ident.Server) bool { return s == server })
		r.forward(group, l)
	}
}

// Overdue stops waiting for a server that was sent a barrier. Drained must still follow.
func (r *Relay) Overdue(server ident.Server, group ident.Group) {
	if l := r.queues[group]; l != nil && l.draining && l.last == server {
		l.overdue = append(l.overdue, server)
		r.resume(group, l)
	}
}

// resume ends the wait for the last server, and forwards what it has returned before the messages that were held back.
func (r *Relay) resume(group ident.Group, l *queue) {
	l.draining, l.last = false, 0
	l.held = append(l.returned, l.held...)
	l.returned = nil
	r.forward(group, l)
}

// LeaderChanged forwards the group's queued messages. Call it before sending anything else to the new leader.
func (r *Relay) LeaderChanged(group ident.Group) {
	if l := r.queues[group]; l != nil {
		l.backoff = 0
		r.forward(group, l)
	}
}

// Forget rejects the queued messages of a deleted group.
func (r *Relay) Forget(group ident.Group) {
	delete(r.senders, group)
	l := r.queues[group]
	if l == nil {
		return
	}
	delete(r.queues, group)
	delete(r.busy, group)
	ended := append(l.returned, l.held...)
	l.returned, l.held = nil, nil
	r.drop(group, ended)
}

// Tick retries queued messages and rejects expired ones. Call it several times a second while any are waiting.
func (r *Relay) Tick(now int64) {
	groups := make([]ident.Group, 0, len(r.busy))
	for group := range r.busy { // order-free: sorted below
		groups = append(groups, group)
	}
	slices.Sort(groups)
	for _, group := range groups {
		l := r.queues[group]
		if l == nil {
			continue // an earlier rejection removed the group
		}
		l.backoff = 0
		var late []Message
		l.returned, late = expire(now, l.returned, late)
		l.held, late = expire(now, l.held, late)
		r.drop(group, late)
		r.forward(group, l)
	}
}

func (r *Relay) queue(group ident.Group) *queue {
	l := r.queues[group]
	if l == nil {
		l = &queue{}
		r.queues[group] = l
	}
	return l
}

// deliver hands a message to the leader, if there is one that can have it now.
func (r *Relay) deliver(group ident.Group, m *Message) bool {
	to := r.env.Leader(group)
	if to == 0 {
		return false
	}
	l := r.queues[group]
	if l != nil && (l.backoff == to || l.last != 0 && l.last != to) {
		return false
	}
	if l != nil && slices.Contains(l.overdue, to) {
		return false
	}
	if to == r.env.Self() {
		r.env.Execute(group, m)
		return true
	}
	if !r.env.Pass(to, group, m) {
		return false
	}
	if l == nil {
		l = r.queue(group)
	}
	l.last = to
	return true
}

// keep queues a message if the limits allow it.
func (r *Relay) keep(group ident.Group, m *Message, back bool) {
	if !r.admits(m, 1) && !r.accounts[m.Account].admits(m, reserveDivisor) {
		r.env.Refuse(group, m)
		return
	}
	kept := *m
	kept.Subject, kept.Reply, kept.Client = slices.Clone(m.Subject), slices.Clone(m.Reply), slices.Clone(m.Client)
	kept.MsgSubject, kept.Header, kept.Payload = slices.Clone(m.MsgSubject), slices.Clone(m.Header), slices.Clone(m.Payload)
	r.count(&kept, 1)
	l := r.queue(group)
	if back {
		l.returned = append(l.returned, kept)
	} else {
		l.held = append(l.held, kept)
	}
	r.busy[group] = true
	if !back {
		r.forward(group, l)
	}
}

// count adds m to the usage (sign 1) or subtracts it (-1).
func (r *Relay) count(m *Message, sign int) {
	own, bytes := r.accounts[m.Account], sign*m.bytes()
	r.usage = usage{r.waiting + sign, r.bytes + bytes}
	if r.accounts[m.Account] = (usage{own.waiting + sign, own.bytes + bytes}); own.waiting+sign == 0 {
		delete(r.accounts, m.Account)
	}
}

// drain sends the last server a barrier, once.
func (r *Relay) drain(group ident.Group, l *queue) {
	if l.last != 0 && !l.draining {
		l.draining = true
		r.busy[group] = true
		r.env.SendBarrier(l.last, group)
	}
}

// forward sends as many of the group's queued messages as possible.
func (r *Relay) forward(group ident.Group, l *queue) {
	if l.draining || l.forwarding {
		return
	}
	to := r.env.Leader(group)
	if l.last != 0 && to != 0 && l.last != to {
		r.drain(group, l)
		return
	}
	l.forwarding = true // executing a message may produce more
	for len(l.held) > 0 && r.deliver(group, &l.held[0]) {
		r.count(&l.held[0], -1)
		l.held[0] = Message{}
		l.held = l.held[1:]
	}
	l.forwarding = false
	if len(l.held) == 0 && !l.draining {
		l.held = nil
		delete(r.busy, group)
	}
}

// expire divides messages into those that wait on and those whose time is over, which it appends to late.
func expire(now int64, all, late []Message) (left, _ []Message) {
	left = all[:0]
	for i := range all {
		if all[i].Until > now {
			left = append(left, all[i])
		} else {
			late = append(late, all[i])
		}
	}
	clear(all[len(left):])
	return left, late
}

// drop rejects messages that are already unlinked from their queue. They must be, because Refuse can re-enter Send: a reply subject may
// belong to the same stream.
func (r *Relay) drop(group ident.Group, messages []Message) {
	for i := range messages {
		r.count(&messages[i], -1)
		r.env.Refuse(group, &messages[i])
	}
}
