package leafqueue

import (
	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/internal/mapping"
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
// keeps it until the queue's earlier messages are on the link. It then follows them the way they went, but without a
// position, so it is neither acknowledged nor repeated. qos0receive.go keeps the same order at the other end.

// Defer implements session.QueueEnd. The broker calls it before it sends a live message over the link. If Defer reports
// true, it has kept the message for later, and the broker must not send it. shared says that a shared subscription at
// the far end has been chosen to get the message.
func (l *link) Defer(m *subs.Message, shared bool) bool {
	if !l.holdsQueue() {
		return false
	}
	if qos, _ := mapping.QoS(m.Header); qos > 0 || !imports.FromMQTTClient(m) {
		return false // only MQTT messages at QoS 0 have to be kept in order with the queue
	}

	merger := &l.data.sender.merger
	if merger.MaySend() {
		l.sendFrames() // the deliveries of this step must be on the link before the live message
		return false
	}
	merger.Defer(m, gateway.Deferred{Remaining: mapping.Expiry(m.Header), BetweenLeafNodes: l.conn.Sideways(m), Shared: shared})
	return true
}

// SendDeferred implements gateway.Sink. It sends a deferred message whose turn has come.
func (s *sender) SendDeferred(d *gateway.Deferred) {
	remaining, alive := d.Lifetime(s.link.server.Step.Mono)
	if !alive {
		return // the message has expired while it waited
	}

	it := &s.frame.Item
	it.Message = mqtt.Message{Subject: d.Subject, Header: d.Header, Payload: d.Payload, Expiry: remaining}
	it.SkipsSharedSubs = !d.Shared
	if d.BetweenLeafNodes {
		it.Flags = mqtt.BetweenLeafNodes // this hub passes the message on from another leaf node
	}
	s.sendItem()
}

// SessionID implements gateway.Sink. It returns the id of the link's queue.
func (s *sender) SessionID() string { return s.link.conn.Session() }
