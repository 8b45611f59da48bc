package leafqueue

import (
	"time"

	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/internal/mapping"
	"weir/node/mqtt/internal/byteslices"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/imports"
	"weir/spec/ident"
)

// A message at QoS 0 that is not retained crosses a link live, as an ordinary NATS message. That is faster than the queue, so the message
// could overtake an earlier one at QoS 1, and a subscriber would end on an old value. So each end can make a live message wait:
//
//	end        it is     while earlier messages have yet to be   it waits in        and keeps its order for
//	sending    deferred  sent (end.Defer)                        the sender         all receivers
//	receiving  diverted  given to a destination (mustDivert)     the inbox          streams and sessions
//	receiving  delayed   confirmed by the session table (delay)  liveOrder.delayed  the sessions of the link's account
//
// A deferred message follows the earlier ones as a frame without a position, which is never acknowledged or repeated. The order is not
// promised: the receiving end lets a message go on at once if it has no room to keep it. Nor does the message wait for a stream that refuses
// earlier ones. It cannot be parked without a position, and to drop it would cost the messages of other publishers that the stream can take.
//
// NATS subscribers get the messages of every QoS live, so they need none of this. receiver.go explains the inbox, and doc.go the terms.

// divertTime is how long after a message of the queue the live messages are diverted behind it through the log of the session table, which
// keeps their order on further links too. Without this limit, a steady flow of live messages would be diverted for ever.
const divertTime = 250 * time.Millisecond

// Defer implements session.QueueEnd. It keeps a live message at QoS 0 that would overtake deliveries of the queue, and reports whether it
// has. shared says that a shared subscription at the far end has been chosen for the message.
func (e *end) Defer(m *subs.Message, shared bool) bool {
	if !e.holdsQueue() {
		return false
	}
	if qos, _ := mapping.QoS(m.Header); qos > 0 || !imports.FromMQTTClient(m) {
		return false
	}

	merger := &e.transfer.sender.merger
	if merger.MaySend() {
		e.sendFrames() // the deliveries of this step must be on the link before the live message
		return false
	}
	merger.Defer(m, gateway.Deferred{Remaining: mapping.Expiry(m.Header), Sideways: e.link.Sideways(m), Shared: shared})
	return true
}

// SendDeferred implements gateway.Sink. It sends a deferred message whose turn has come.
func (s *sender) SendDeferred(d *gateway.Deferred) {
	remaining, alive := d.Lifetime(s.end.ends.Step.Mono)
	if !alive {
		return
	}

	it := &s.frame.Item
	it.Message = mqtt.Message{Subject: d.Subject, Header: d.Header, Payload: d.Payload, Expiry: remaining}
	it.Unshared = !d.Shared
	if d.Sideways {
		it.Passage = mqtt.Sideways
	}
	s.sendItem()
}

// SessionID implements gateway.Sink.
func (s *sender) SessionID() string { return s.end.link.Session() }

// liveOrder is what a receiver needs to keep live messages behind the messages that it has submitted to the session table.
type liveOrder struct {
	// lastOp is the gateway's number for the last operation by which the receiver has submitted a message, or 0.
	lastOp uint64
	// lastQueuedAt is the monotonic time at which the receiver last submitted a message of the far end's queue.
	lastQueuedAt int64
	// delayed are the live messages that wait for the confirmation of lastOp, oldest first. delayedBytes is their total size.
	delayed      []imports.Message
	delayedBytes int
}

// KeepInOrder diverts or delays a live message at QoS 0 that has come over a link, if it would otherwise overtake a message of that link's
// queue. At most one of the results is true. If neither is, the caller delivers the message as usual.
func (es *Ends) KeepInOrder(m *imports.Message) (diverted, delayed bool) {
	r := es.receiverOf(m.From)
	if r == nil {
		return false, false
	}
	if r.mustDivert(m.Subject) {
		r.divert(m)
		return true, false
	}
	return false, r.live.delay(r.end.account, *m)
}

// receiverOf returns the receiver of a connection, or nil if that is no link, or a link that has never used the session table.
func (es *Ends) receiverOf(id ident.Conn) *receiver {
	conn := es.Broker.Session(id)
	if conn == nil || conn.QueueLink() == nil {
		return nil
	}
	e, _ := conn.QueueLink().End().(*end)
	if e == nil || !e.hasUsedTable() {
		return nil
	}
	return &e.transfer.receiver
}

// mustDivert reports whether a live message on a subject has to pass through the inbox.
func (r *receiver) mustDivert(subject []byte) bool {
	a := r.end.account
	if r.hold.state != held || r.inbox.Bytes() > InboxBytesMax/2 {
		return false // the inbox is not moving, or its remaining room is needed for the messages of the queue
	}
	if r.live.awaitsLog(a) && time.Duration(a.ends.Step.Mono-r.live.lastQueuedAt) < divertTime {
		return true // a message of the queue has been submitted a moment ago
	}
	if r.inbox.Empty() {
		return false
	}
	// Otherwise, only an earlier message that is still on its way to one of this message's destinations can be overtaken.
	return r.inbox.HasUnrouted() || !r.toTable.Empty() || r.streams.haveUnoffered(a.capturingStream(subject))
}

// divert puts a copy of a live message into the inbox, as an item without a position.
func (r *receiver) divert(m *imports.Message) {
	// Chosen limits shared subscriptions to the Groups that the far end has named. Without any, no shared subscription gets the message.
	it := crossing.Item{Message: m.Message, Unshared: m.Chosen && len(m.Groups) == 0}
	byteslices.Own(&it.Subject, &it.Header, &it.Payload)
	r.inbox.Add(&it)
	r.end.schedule()
}

// awaitsLog reports whether the receiver has submitted messages that the table has yet to confirm.
func (o *liveOrder) awaitsLog(a *Account) bool { return o.lastOp > a.gateway.Ops.LastConfirmed() }

// delay keeps a copy of a live message if it has to wait and there is room for it, and reports whether it has.
func (o *liveOrder) delay(a *Account, m imports.Message) bool {
	if !o.awaitsLog(a) || o.delayedBytes > InboxBytesMax {
		return false
	}
	m.Own()
	o.delayed = append(o.delayed, m)
	o.delayedBytes += m.Bytes()
	return true
}

// release gives the delayed messages to the sessions.
func (o *liveOrder) release(a *Account) {
	for _, m := range o.delayed {
		a.imports.Add(m)
	}
	o.delayed, o.delayedBytes = nil, 0
}

// releaseThroughLog is release for the moment before a later message is submitted. The delayed messages go through the log too if the
// gateway takes them, so that they stay ahead of that message.
func (o *liveOrder) releaseThroughLog(a *Account) {
	const byLog = true
	for _, m := range o.delayed {
		if submitted := a.imports.Try(&m, byLog); !submitted {
			a.imports.Add(m)
		}
	}
	o.delayed, o.delayedBytes = nil, 0
}
