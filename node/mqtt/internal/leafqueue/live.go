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
)

// A message at QoS 0 enters no queue, and crosses a link live, as an ordinary NATS message. That is faster than the queue, so the message
// could overtake an earlier one at QoS 1, and a subscriber would end on an old value. Both ends prevent that:
//
//   - The sending end defers a live message while earlier deliveries have yet to be sent (end.Defer). The message then follows them as a
//     frame without a position, which is never acknowledged or repeated.
//   - The receiving end holds a live message back while earlier messages of the link have yet to reach their destinations. It either diverts
//     the message into the inbox, behind the earlier ones, or delays it until the session table has confirmed them (Ends.KeepInOrder).
//
// NATS subscribers get the messages of every QoS live, so they need none of this.

// divertTime is how long after a message of the queue the live messages follow it through the log, which keeps their order on further links
// too. Without this limit, a steady flow of live messages would never leave the log again.
const divertTime = 250 * time.Millisecond

// Defer implements session.QueueEnd.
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
	// lastOp is the number of the receiver's last operation with a message. lastQueuedAt is the monotonic time at which the receiver last
	// submitted a message of the far end's queue.
	lastOp       uint64
	lastQueuedAt int64
	// delayed are the live messages that wait for the confirmation of lastOp, oldest first. delayedBytes is their total size.
	delayed      []imports.Message
	delayedBytes int
}

// KeepInOrder takes a live message at QoS 0 that has come over a link, if it would otherwise overtake a message of that link's queue. A
// diverted message reaches all its destinations later. A delayed message is kept only from the sessions of the link's own account.
func (es *Ends) KeepInOrder(m *imports.Message) (diverted, delayed bool) {
	conn := es.Broker.Session(m.From)
	if conn == nil || conn.QueueLink() == nil {
		return false, false
	}
	e, _ := conn.QueueLink().End().(*end)
	if e == nil || e.transfer == nil {
		return false, false
	}

	r := &e.transfer.receiver
	if r.mustDivert(m.Subject) {
		it := crossing.Item{Message: m.Message, Unshared: m.Chosen && len(m.Groups) == 0}
		byteslices.Own(&it.Subject, &it.Header, &it.Payload)
		r.inbox.Add(&it)
		e.schedule()
		return true, false
	}
	return false, r.live.delay(e.account, *m)
}

// mustDivert reports whether a live message on a subject has to pass through the inbox.
func (r *receiver) mustDivert(to []byte) bool {
	a := r.end.account
	if r.hold.state != held || r.inbox.Bytes() > InboxBytesMax/2 {
		return false // the inbox is not moving, and its remaining room is for the messages of the queue
	}
	if r.live.awaitsLog(a) && time.Duration(a.ends.Step.Mono-r.live.lastQueuedAt) < divertTime {
		return true
	}
	if r.inbox.Empty() {
		return false
	}
	return r.inbox.HasUnrouted() || !r.sessions.Empty() || r.streams.haveUnoffered(a.capturingStream(to))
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

// release gives the delayed messages to the sessions. throughLog says that a later message is about to be submitted. The delayed ones then
// take the log too, so that they stay ahead of it.
func (o *liveOrder) release(a *Account, throughLog bool) {
	for _, m := range o.delayed {
		submitted := throughLog && a.imports.Try(&m, true)
		if !submitted {
			a.imports.Add(m)
		}
	}
	o.delayed, o.delayedBytes = nil, 0
}
