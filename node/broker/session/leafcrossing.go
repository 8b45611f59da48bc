package session

import (
	"bytes"

	"weir/model/header"
	"weir/node/broker/subs"
)

//go:generate go tool stringer -type=QueueMode -output=enum_string.go

// An MQTT message always crosses a link live, as an ordinary message, for the NATS subscribers at the far end. The sessions and streams
// there get it in one of two ways:
//
//   - Through the link's queue. The live message is then marked as queued, so that they ignore it.
//   - As copies on the subjects $MQTT.msgs.> and $MQTT.rmsgs.>, which is all that nats-server understands.

// The marks of a live message are names among its queue groups, which the leaf protocol already carries. They stand for subs.Queued and
// subs.Sideways.
const (
	queuedGroup   = subs.SpokeGroupPrefix + "queued"
	sidewaysGroup = subs.SpokeGroupPrefix + "sideways"
)

// QueueMode says which MQTT messages a leaf connection leaves to its queue.
type QueueMode uint8

// The modes.
const (
	// KeepsNothing sends session copies, as to nats-server.
	KeepsNothing QueueMode = iota
	// KeepsRelayed holds while the queue is being created. It will exist before any message is taken from the queue of another connection.
	KeepsRelayed
	// KeepsRelayedHere is KeepsRelayed for the other connections of this server only, while the other servers are asked to pause.
	KeepsRelayedHere
	KeepsAll
)

// SetMode says which messages are left to the queue. why is QueueStatus.KeepsNothing.
func (q *QueueLink) SetMode(mode QueueMode, why string) {
	q.mode, q.status.KeepsNothing = mode, why
	q.announceCopies()
}

// Mode returns what SetMode was last given.
func (q *QueueLink) Mode() QueueMode { return q.mode }

// countInterest follows a subscription of the far end that begins (sign 1) or ends (-1).
func (q *QueueLink) countInterest(sub *subs.Sub, sign int) {
	if sub.AsksForCopies() && sub.Pattern != subs.CopiesWanted {
		q.copySubs += sign
		q.announceCopies()
	}
}

func (q *QueueLink) announceCopies() {
	switch table, wanted := q.leaf.session.table, q.copySubs > 0 && q.mode != KeepsAll; {
	case wanted && !q.copiesWanted.Active():
		table.Subscribe(&q.copiesWanted)
	case !wanted && q.copiesWanted.Active():
		table.Unsubscribe(&q.copiesWanted)
	}
}

// has reports whether the queue has a message that is being routed, in whichever form.
func (q *QueueLink) has(m *subs.Message) bool {
	kept := q.mode == KeepsAll || len(m.Origin) > 0 && (q.mode == KeepsRelayed || q.mode == KeepsRelayedHere && !m.Routed)
	queued := subs.Queued
	if m.Exported {
		// The importing account takes the message whether or not this queue exists yet.
		queued, kept = subs.ImportsQueued, q.mode == KeepsAll
	}
	return kept && m.Audience&queued != 0 && q.permits(m)
}

func (q *QueueLink) permits(m *subs.Message) bool {
	_, ordinary := subs.FormOf(m.To)
	queued, _ := q.Permit(ordinary)
	return queued && !m.Imported
}

// Permit is mqtt.LeafRules.Permit for the rules of the connection.
func (q *QueueLink) Permit(to []byte) (queued, retained bool) { return q.rules.Permit(to, &q.subject) }

// spares reports whether a message is a session copy that nobody beyond the connection needs.
func (q *QueueLink) spares(m *subs.Message) bool {
	return m.Audience&subs.OnlySessions != 0 && q.has(m) && q.leaf.session.bySid[subs.CopiesWanted] == nil
}

// Sideways reports whether a message that is being routed goes from one leaf node to another.
func (q *QueueLink) Sideways(m *subs.Message) bool {
	return !q.leaf.link.Up && (m.Audience&subs.Sideways != 0 || m.FromLeafNode && !m.FromHub)
}

// mark adds the marks to an outgoing message. queued is the result of has, from before stream imports could change the message.
func (q *QueueLink) mark(o *outgoing, m *subs.Message) {
	switch {
	case o.queued:
	case o.unqueued && q.end.Defer(m, len(o.queues) > 0):
	default:
		return
	}

	o.queues = append(o.queues, " "+queuedGroup...)
	if q.Sideways(m) && !o.exported { // in the importer's queue, the message has no origin
		o.queues = append(o.queues, " "+sidewaysGroup...)
	}
}

// mayDefer reports whether a message that the queue does not have may have to wait for those that it has. The servers of a spoke cluster
// each get a copy of their own, so none of these can wait.
func (q *QueueLink) mayDefer(m *subs.Message) bool {
	if q.mode != KeepsAll || m.Audience&(subs.Queued|subs.OnlySessions) != 0 || !bytes.HasPrefix(m.Header, []byte(header.MQTTStart)) {
		return false
	}
	l := q.leaf
	toCluster := !l.link.Up && l.remote.cluster != "" && l.remote.cluster != l.remote.name
	return !toCluster && !m.Logged && !m.Exported && m.Trace == nil && q.permits(m)
}

// detours sends an outgoing message of an MQTT client through the primary of a spoke cluster, and reports whether it has. Only there can a
// message at QoS 0 be kept in order with the queue. The others take the same way, so that NATS subscribers get all in order too.
func (q *QueueLink) detours(o *outgoing, m *subs.Message) bool {
	l := q.leaf
	ofClient := o.unqueued || o.queued && !o.exported && m.Audience&subs.OnlySessions == 0
	if primary, _ := l.link.Primary(); !ofClient || !l.link.Up || primary || len(o.queues) > 0 || o.trace != nil {
		return false
	}
	return l.session.table.Detour(o.to, m, l.link.Origin)
}

// marksOf returns the audience that the marks of an incoming message stand for, or 0.
func (q *QueueLink) marksOf(m *subs.Message) subs.Audience {
	if !q.hasProtocol() || len(m.Groups) == 0 || !m.Names(queuedGroup) {
		return 0
	}
	if m.Names(sidewaysGroup) {
		return q.Relayed() | subs.Sideways
	}
	return q.Relayed()
}

// Relayed returns the audience of a live message that this system also gets from the queue of the other end.
func (q *QueueLink) Relayed() subs.Audience {
	if q.hasProtocol() && q.end.ImportsCrossOn() {
		return subs.Queued | subs.ImportsQueued
	}
	return subs.Queued
}

// leaveToQueue narrows the audience of an incoming message with marks to those who do not get it from the queue. sent is its subject on the
// connection. It reports false if the message must not be routed.
func (q *QueueLink) leaveToQueue(sent []byte, m *subs.Message, marks subs.Audience) bool {
	if form, ordinary := subs.FormOf(sent); form != subs.Ordinary {
		m.Audience = marks | subs.OnlySessions
		return len(q.leaf.admitCopied(ordinary)) > 0
	}

	m.Audience = marks | subs.NotOwnMQTT | subs.NotImportingMQTT
	m.Logged = marks&subs.Sideways == 0 && q.end.StreamUsesQueue(m)
	return true
}
