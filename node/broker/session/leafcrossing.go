package session

import (
	"bytes"

	"weir/model/header"
	"weir/node/broker/subs"
)

//go:generate go tool stringer -type=QueueMode,crossing -output=enum_string.go

// An MQTT message always crosses a link live, as an ordinary message, for the NATS subscribers at the far end. The sessions and streams
// there must get it in exactly one of two ways:
//
//   - Through the link's queue. The live message is then marked as queued, so that they ignore it.
//   - As copies, which are the unmarked live message and the same message on $MQTT.msgs.> and $MQTT.rmsgs.>. nats-server knows only this way.
//
// The contract is therefore: a link marks a message as queued only if its queue has the message, has had it or is about to get it, or else
// if the far end has not asked for it. A mark without the queue loses the message, and the queue without a mark doubles it.
//
// The session table fills the queue when it applies the publish, perhaps on another server, and reports no list of the queues that it has
// filled. So the link cannot look the answer up. crossingOf derives it from three facts, each of which has one source:
//
//	the fact                                  its source                           what the link sees
//	the table has offered the message to      the outcome of the publish, in       subs.Queued in the message's audience
//	the account's queues                      node/mqtt/export.go
//	this link's queue existed by then         the outcomes of the link's own       QueueMode
//	                                          operations, in leafqueue/review.go
//	the link's permissions admit the subject  mqtt.LeafRules.Permit                the same rules that Login gives the table
//
// The table also leaves a message out if the far end has no filter for it, or if it must not go there at all, as from one hub to another.
// In the first case nobody misses the message, and in the second the broker does not route it to the link either.
//
// Two kinds of messages are marked before they are queued. A message that is relayed from another link enters the table when it arrives from
// that link's queue, and an imported message enters the table of the importing account after it has been routed.
//
// The simulator checks the contract for the marked messages that cross its links; see sim/internal/invariant/queuedmarks.go.

// The marks of a live message are names among its queue groups, which the leaf protocol already carries. They stand for subs.Queued and
// subs.Sideways.
const (
	queuedGroup   = subs.SpokeGroupPrefix + "queued"
	sidewaysGroup = subs.SpokeGroupPrefix + "sideways"
)

// QueueMode says which MQTT messages a link may leave to its queue.
type QueueMode uint8

// The modes.
const (
	// KeepsNothing means that the link has no queue, and sends copies of all messages.
	KeepsNothing QueueMode = iota
	// KeepsRelayed holds while the queue is being created. The link sends copies of this system's own messages. It leaves the messages from
	// other links to the queue, because the queue will exist before the table takes any of those.
	KeepsRelayed
	// KeepsRelayedHere is KeepsRelayed only for messages from the other links of this server. It holds until the other servers have paused,
	// since they may give their messages to the table before the queue exists.
	KeepsRelayedHere
	// KeepsAll means that the queue exists.
	KeepsAll
)

// SetMode says which messages are left to the queue. reason becomes QueueStatus.KeepsNothing.
func (q *QueueLink) SetMode(mode QueueMode, reason string) {
	q.mode, q.status.KeepsNothing = mode, reason
	q.announceCopies()
}

// Mode returns what SetMode was last given.
func (q *QueueLink) Mode() QueueMode { return q.mode }

// crossing is the way in which a message reaches the sessions and streams at the far end of a link.
type crossing uint8

const (
	// asCopy is the way of all messages that the queue does not concern.
	asCopy crossing = iota
	// throughQueue means that the live message is marked as queued.
	throughQueue
	// behindQueue is for an MQTT client's message that is in no queue, as at QoS 0. It crosses as a copy, unless that would overtake messages
	// of the queue. QueueEnd.Defer then sends it behind them, and the live message is marked as queued.
	behindQueue
)

// crossingOf decides how a message that is being routed crosses the link. The decision is the same for a live message and for its copies.
func (q *QueueLink) crossingOf(m *subs.Message) crossing {
	var way crossing
	switch {
	case q.isLeftToQueue(m):
		way = throughQueue
	case q.mayWaitForQueue(m):
		way = behindQueue
	default:
		return asCopy
	}

	// The permissions come last, because they cost the most, and most messages on a link are not those of MQTT clients.
	_, ordinarySubject := subs.FormOf(m.To)
	if permitted, _ := q.Permit(ordinarySubject); !permitted || m.Imported {
		return asCopy
	}
	return way
}

// isLeftToQueue reports whether the table offers a message to the account's queues at a time when this link's queue exists.
func (q *QueueLink) isLeftToQueue(m *subs.Message) bool {
	if m.Exported {
		// The message comes from another account. The importing account's table takes it without waiting for a queue that is being created.
		return q.mode == KeepsAll && m.Audience&subs.ImportsQueued != 0
	}
	if m.Audience&subs.Queued == 0 {
		return false
	}

	isRelayed := len(m.Origin) > 0
	switch q.mode {
	case KeepsAll:
		return true
	case KeepsRelayed:
		return isRelayed
	case KeepsRelayedHere:
		return isRelayed && !m.Routed
	default:
		return false
	}
}

// mayWaitForQueue reports whether a message that is in no queue can be held back behind the messages of this link's queue.
func (q *QueueLink) mayWaitForQueue(m *subs.Message) bool {
	isUnqueuedLive := m.Audience&(subs.Queued|subs.OnlySessions) == 0
	if q.mode != KeepsAll || !isUnqueuedLive || !bytes.HasPrefix(m.Header, []byte(header.MQTTStart)) {
		return false
	}
	if m.ComesFromStream() {
		return false // the deliveries of a consumer must all take the same way, whoever has published them, or they get out of order
	}
	// Each server of a leaf cluster gets the live message over a link of its own, and only one of those links has the queue.
	l := q.leaf
	toLeafCluster := !l.link.Up && l.remote.cluster != "" && l.remote.cluster != l.remote.name
	return !toLeafCluster && !m.Logged && !m.Exported && m.Trace == nil
}

// Permit reports whether the link's permissions let a message on a subject enter the queue, and whether the far end may retain it.
func (q *QueueLink) Permit(to []byte) (queued, retained bool) { return q.rules.Permit(to, &q.subject) }

// isNeedlessCopy reports whether a message is a copy that nobody beyond the link needs. A copy of a queued message is needed only if the
// far end asks for it on behalf of a further link without queues.
func (q *QueueLink) isNeedlessCopy(m *subs.Message) bool {
	isCopy := m.Audience&subs.OnlySessions != 0
	return isCopy && q.crossingOf(m) == throughQueue && q.leaf.session.bySid[subs.CopiesWanted] == nil
}

// countInterest records that a subscription of the far end begins (sign 1) or ends (sign -1).
func (q *QueueLink) countInterest(sub *subs.Sub, sign int) {
	if sub.AsksForCopies() && sub.Pattern != subs.CopiesWanted {
		q.copySubs += sign
		q.announceCopies()
	}
}

// announceCopies subscribes to subs.CopiesWanted for as long as the far end needs copies. That interest spreads to all servers and over all
// links like any other, and a server makes no copies of a queued message while there is none.
func (q *QueueLink) announceCopies() {
	table, needsCopies := q.leaf.session.table, q.copySubs > 0 && q.mode != KeepsAll
	switch {
	case needsCopies && !q.copiesWanted.Active():
		table.Subscribe(&q.copiesWanted)
	case !needsCopies && q.copiesWanted.Active():
		table.Unsubscribe(&q.copiesWanted)
	}
}

// Sideways reports whether a message that is being routed goes from one leaf node to another.
func (q *QueueLink) Sideways(m *subs.Message) bool {
	return !q.leaf.link.Up && (m.Audience&subs.Sideways != 0 || m.FromLeafNode && !m.FromHub)
}

// mark adds the marks to a message that is about to be sent, if the sessions at the far end get it in a frame of the queue.
func (q *QueueLink) mark(o *outgoing, m *subs.Message) {
	inFrame := o.crossing == throughQueue
	if o.crossing == behindQueue {
		inFrame = q.end.Defer(m, len(o.queues) > 0)
	}
	if !inFrame {
		return
	}

	o.queues = append(o.queues, " "+queuedGroup...)
	if q.Sideways(m) && !o.exported { // in the importer's queue, the message has no origin
		o.queues = append(o.queues, " "+sidewaysGroup...)
	}
}

// detours sends the live message of an MQTT client through the primary of a leaf cluster instead of this link, and reports whether it has.
// Only the primary holds the queue, so only there can a message at QoS 0 be kept in order with it. Queued messages take the same way, so that
// NATS subscribers get both kinds in order too.
func (q *QueueLink) detours(o *outgoing, m *subs.Message) bool {
	l := q.leaf
	isLiveOfClient := o.crossing == behindQueue || o.crossing == throughQueue && !o.exported && m.Audience&subs.OnlySessions == 0
	primary, _ := l.link.Primary()
	// A queue group has been chosen for this link, and a trace has to show it.
	needsThisLink := len(o.queues) > 0 || o.trace != nil
	if !isLiveOfClient || !l.link.Up || primary || needsThisLink {
		return false
	}
	return l.session.table.Detour(o.to, m, l.link.Origin)
}

// marksOf returns the audience that the marks of an incoming message stand for, or 0 if it has none.
func (q *QueueLink) marksOf(m *subs.Message) subs.Audience {
	if !q.hasProtocol() || len(m.Groups) == 0 || !m.Names(queuedGroup) {
		return 0
	}
	if m.Names(sidewaysGroup) {
		return q.Relayed() | subs.Sideways
	}
	return q.Relayed()
}

// Relayed returns the audience of a live message that this system also gets from the far end's queue. The table will offer the message to
// the queues of further links, so these may mark it in their turn.
func (q *QueueLink) Relayed() subs.Audience {
	if q.hasProtocol() && q.end.ImportsCrossOn() {
		return subs.Queued | subs.ImportsQueued
	}
	return subs.Queued
}

// leaveToQueue narrows the audience of an incoming marked message to those who do not get it from the far end's queue. sent is the subject
// under which it has crossed. leaveToQueue reports false if the message must not be routed at all.
func (q *QueueLink) leaveToQueue(sent []byte, m *subs.Message, marks subs.Audience) bool {
	if form, ordinarySubject := subs.FormOf(sent); form != subs.Ordinary {
		m.Audience = marks | subs.OnlySessions // the copy only passes through, to a further link without queues
		return len(q.leaf.admitCopied(ordinarySubject)) > 0
	}

	m.Audience = marks | subs.NotOwnMQTT | subs.NotImportingMQTT
	// Logged keeps the message from the stream that captures it. The queue gives streams no message of another leaf node.
	m.Logged = marks&subs.Sideways == 0 && q.end.StreamUsesQueue(m)
	return true
}
