package leafqueue

import (
	"time"

	"weir/node/mqtt/internal/byteslices"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/imports"
	"weir/spec/ident"
)

// This file keeps an MQTT message at QoS 0 from overtaking earlier messages after it has arrived over a leaf
// connection.
//
// A message at QoS 1 comes from the sender's queue, and has to be committed here before subscribers get it. A message
// at QoS 0 comes as an ordinary NATS message, which we call live, and could be delivered at once. If a device publishes
// "opening" at QoS 1 and then "open" at QoS 0, the two arrive in order, but a subscriber would get "open" first and be
// left with "opening". So a live message waits, in one of two ways:
//
//   - It is diverted if earlier messages have yet to be handed to their stream or to the session table. It joins them in
//     the receiver's inbox, and goes the same way behind them.
//   - It is delayed if the earlier messages are all handed over, and only the table's confirmation is missing. It waits
//     in memory for that confirmation, and is then delivered without a commit of its own.
// The receiver is the incoming half of a leaf connection, and its inbox has the messages that are not acknowledged yet.
//
// This order is a courtesy, not a promise. A live message goes on at once if there is no room to keep it, and it does
// not wait for a stream that is refusing messages. qos0send.go keeps the same order at the sending end.

// For divertTime after a queued message, live messages are diverted even where delaying them would do. They then pass
// through the table's log, which keeps their order on further links too. Each diverted message is itself unconfirmed
// for a moment, so without a time limit a steady flow of them would be diverted for ever.
const divertTime = 250 * time.Millisecond

// qos0Order holds the delayed messages of one receiver, and knows what they wait for.
type qos0Order struct {
	// lastOp is the number of the last operation by which the receiver has given the session table a message, or 0. The
	// table confirms operations in the order of their numbers.
	lastOp uint64
	// lastQueuedAt is the monotonic time at which the receiver last submitted a message of the far end's queue.
	lastQueuedAt int64
	// delayed are the live messages that wait for the confirmation of lastOp, oldest first. delayedBytes is their total
	// size.
	delayed      []imports.Message
	delayedBytes int
}

// KeepInOrder is called for each live message at QoS 0 that has come over a link. It diverts or delays the message if
// necessary. At most one of the results is true, and if neither is, the caller delivers the message as usual.
func (srv *Server) KeepInOrder(m *imports.Message) (diverted, delayed bool) {
	r := srv.receiverOf(m.From)
	if r == nil {
		return false, false
	}
	if r.mustDivert(m.Subject) {
		r.divert(m)
		return true, false
	}
	return false, r.qos0.delay(r.link.account, *m)
}

// receiverOf returns the receiver of a connection, or nil if that is no link, or a link that has never used the session
// table.
func (srv *Server) receiverOf(id ident.Conn) *receiver {
	conn := srv.Broker.Session(id)
	if conn == nil || conn.QueueLink() == nil {
		return nil
	}
	l, _ := conn.QueueLink().End().(*link)
	if l == nil || !l.hasDataPath() {
		return nil
	}
	return &l.data.receiver
}

// mustDivert reports whether a live message on a subject has to pass through the inbox.
func (r *receiver) mustDivert(subject []byte) bool {
	if !r.queue.isHeld() {
		return false // the inbox does not move without the queue
	}
	if r.inbox.Bytes() > InboxBytesMax/2 {
		return false // the other half is reserved for the messages of the queue
	}
	return r.hasJustSubmittedQueued() || r.couldOvertakeInbox(subject)
}

// hasJustSubmittedQueued reports whether the table has unconfirmed messages of this link, and has got one from the far
// end's queue within divertTime.
func (r *receiver) hasJustSubmittedQueued() bool {
	a := r.link.account
	return r.qos0.awaitsTable(a) && time.Duration(a.server.Step.Mono-r.qos0.lastQueuedAt) < divertTime
}

// couldOvertakeInbox reports whether the inbox has a message that is still on its way to the session table, or to a
// stream that would also get a message on this subject.
func (r *receiver) couldOvertakeInbox(subject []byte) bool {
	if r.inbox.Empty() {
		return false
	}
	if r.inbox.HasUnrouted() || !r.toTable.Empty() {
		return true
	}
	return r.streams.haveUnoffered(r.link.account.capturingStream(subject))
}

// divert puts a copy of a live message into the inbox, as an item without a position.
func (r *receiver) divert(m *imports.Message) {
	// The far end may have chosen which shared subscriptions get the message. If it has chosen none of ours, none may
	// get it.
	noSharedSubscriptions := m.OnlyListedGroups && len(m.Groups) == 0
	it := crossing.Item{Message: m.Message, SkipsSharedSubs: noSharedSubscriptions}
	byteslices.Own(&it.Subject, &it.Header, &it.Payload)
	r.inbox.Add(&it)
	r.link.schedule()
}

// awaitsTable reports whether the receiver has submitted messages that the table has yet to confirm.
func (o *qos0Order) awaitsTable(a *Account) bool { return o.lastOp > a.gateway.Ops.LastConfirmed() }

// delay keeps a copy of a live message if it has to wait and there is room for it, and reports whether it has.
func (o *qos0Order) delay(a *Account, m imports.Message) bool {
	if !o.awaitsTable(a) || o.delayedBytes > InboxBytesMax {
		return false
	}
	m.Own()
	o.delayed = append(o.delayed, m)
	o.delayedBytes += m.Bytes()
	return true
}

// release gives the delayed messages to the sessions.
func (o *qos0Order) release(a *Account) {
	for _, m := range o.delayed {
		a.imports.Add(m)
	}
	o.delayed, o.delayedBytes = nil, 0
}

// releaseThroughLog is called just before a later message is submitted to the table. The delayed messages cannot wait
// any longer then, and go into the table's log ahead of it. Those for which the log has no room are released as usual.
func (o *qos0Order) releaseThroughLog(a *Account) {
	const byLog = true
	for _, m := range o.delayed {
		if submitted := a.imports.Try(&m, byLog); !submitted {
			a.imports.Add(m)
		}
	}
	o.delayed, o.delayedBytes = nil, 0
}

// releaseQoS0IfDue lets the delayed messages at QoS 0 go, once the table has confirmed all messages before them.
func (r *receiver) releaseQoS0IfDue() {
	if a := r.link.account; !r.qos0.awaitsTable(a) {
		r.qos0.release(a)
	}
}
