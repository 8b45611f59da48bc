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
// A message at QoS 1 comes from the far end's queue, and has to be committed here before subscribers get it. A message
// at QoS 0 comes as a live message, an ordinary NATS message that could be delivered at once. If a device publishes
// "opening" at QoS 1 and then "open" at QoS 0, the two arrive in order, but a subscriber would get "open" first and be
// left with "opening".
//
// The receiver, which is the incoming half of the connection, keeps the far end's messages in an inbox. It submits them
// to their streams and to the session table, the replicated state that holds the MQTT sessions. A live message waits
// according to how far the earlier messages have got:
//
//	earlier messages are                  the live message is
//	in the inbox, and not yet submitted   diverted: it joins the inbox, and is committed behind them
//	just submitted (see divertTime)       diverted too
//	submitted earlier, but unconfirmed    delayed: it waits in memory for the table's confirmation
//	all confirmed                         delivered at once
//
// A delayed message normally needs no commit. But if a later message is submitted while it waits, it is committed
// first, to keep its place (commitDelayed).
//
// This order is a courtesy, not a promise. A live message goes on at once if there is no room to keep it, and it does
// not wait for a stream that is refusing messages. qos0send.go keeps the same order at the sending end.

// divertTime is how long after a message from the far end's queue a live message is diverted, although delaying it
// would keep the order here. A hub may pass both messages on from one site to another. If both go through the table's
// log, the second site gets them in order too.
//
// Each diverted message is itself unconfirmed for a moment, so without a time limit a steady flow of them would be
// diverted for ever.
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

// noteSubmitted records that the receiver has given the table a message. lastOp is the number of that operation.
func (o *qos0Order) noteSubmitted(it *crossing.Item, lastOp uint64, now int64) {
	o.lastOp = lastOp
	if isFromQueue := it.HasPosition(); isFromQueue {
		o.lastQueuedAt = now
	}
}

// KeepInOrder is called for each live message at QoS 0 that has come over a link. At most one of its results is true:
//
//	diverted  the receiver delivers the message, also to the accounts that import it
//	delayed   the receiver delivers the message in this account, and the caller to the accounts that import it
//	neither   the caller delivers the message as usual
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
	if !r.handle.isHeld() {
		return false // only the link that holds our queue may submit messages, so the inbox does not move
	}
	if r.inbox.Bytes() > InboxBytesMax/2 {
		return false // the other half is reserved for the messages of the far end's queue
	}
	return r.isWithinDivertTime() || r.couldOvertakeInbox(subject)
}

// isWithinDivertTime reports whether the table has unconfirmed messages of this link, and has got one from the far
// end's queue within divertTime.
func (r *receiver) isWithinDivertTime() bool {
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

// divert puts a copy of a live message into the inbox, as an item without a position. A position is a number in the far
// end's queue, so this item is never acknowledged.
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

// release delivers the delayed messages. Account.imports brings the sessions all messages that come from no queue.
func (o *qos0Order) release(a *Account) {
	for _, m := range o.delayed {
		a.imports.Add(m)
	}
	o.delayed, o.delayedBytes = nil, 0
}

// commitDelayed is called just before a later message is submitted to the table. The delayed messages cannot wait any
// longer then, and go into the table's log ahead of that message. Those for which the log has no room are delivered as
// by release.
func (o *qos0Order) commitDelayed(a *Account) {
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
