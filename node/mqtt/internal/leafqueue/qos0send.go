package leafqueue

import (
	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/internal/mapping"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/imports"
)

// This file keeps an MQTT message at QoS 0 from overtaking earlier messages when it is sent over a leaf connection.
//
// A message at QoS 1 is first committed to the link's queue, and crosses afterwards. A message at QoS 0 that is not
// retained needs no commit, and crosses at once as an ordinary NATS message, which we call live. Suppose that a device
// publishes "opening" at QoS 1, and then "open" at QoS 0:
//
//	0 ms   "opening" goes to the Raft log
//	1 ms   "open" could cross, live
//	5 ms   "opening" is committed, and crosses from the queue
//
// A subscriber at the far end would be left with "opening". So the sender defers the live message: a gateway.Merger
// keeps it until the queue's earlier messages are on the link. The message is then sent in the same kind of frame as a
// queued message. But it has no sequence number, so it is neither acknowledged nor repeated. qos0receive.go keeps the
// same order at the other end.

// Defer implements session.QueueEnd. The broker calls it before it sends a live message over the link. If Defer reports
// true, it has kept the message for later, and the broker must not send it. shared says that a shared subscription at
// the far end has been chosen to get the message.
func (l *link) Defer(m *subs.Message, shared bool) bool {
	if !l.holdsQueue() {
		return false // no queued messages cross this link, so there is nothing to overtake
	}
	if qos, _ := mapping.QoS(m.Header); qos > 0 || !imports.FromMQTTClient(m) {
		return false // only MQTT messages at QoS 0 have to be kept in order with the queue
	}

	merger := &l.data.sender.merger
	if overtakesNothing := merger.MaySend(); overtakesNothing {
		l.sendFrames() // earlier queued messages may still be in the write buffer
		return false
	}
	merger.Defer(m, gateway.Deferred{
		Remaining:        mapping.Expiry(m.Header), // the time until the message expires
		BetweenLeafNodes: l.conn.Sideways(m),       // this hub passes the message on from another leaf node
		Shared:           shared,
	})
	return true
}

// SendDeferred implements gateway.Sink. It sends a deferred message whose turn has come.
func (s *sender) SendDeferred(d *gateway.Deferred) {
	remaining, alive := d.Lifetime(s.link.server.Step.Mono)
	if !alive {
		return // the message has expired while it waited
	}

	it := crossing.Item{
		Message:         mqtt.Message{Subject: d.Subject, Header: d.Header, Payload: d.Payload, Expiry: remaining},
		SkipsSharedSubs: !d.Shared, // a shared subscription gets the message only if it was chosen
	}
	if d.BetweenLeafNodes {
		it.Flags = mqtt.BetweenLeafNodes
	}
	s.sendItem(it)
}

// SessionID implements gateway.Sink. It returns the id of the link's queue, which is stored as an MQTT session.
func (s *sender) SessionID() string { return s.link.conn.Session() }
