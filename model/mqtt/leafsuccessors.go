package mqtt

import (
	"maps"
	"slices"

	"weir/model/cost"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// This file makes sure that a subscriber beyond a leaf connection does not end on an outdated retained message.
//
// During an outage, the queue for the other system keeps only durable messages, which have QoS 1 or 2 and a stream or a
// persistent session waiting for them. That can keep an old retained message, and leave out the newer one that has
// replaced it, its successor:
//
//	a device retains "Online"                       before the outage
//	its will retains "Offline" at QoS 1             queued, because it is durable
//	it reconnects, and retains "Online" at QoS 0    not queued
//
// The other system would get "Offline" last, and believe that the device is gone. After an outage the queue does resend
// the latest retained message of each topic, but streams ignore resent messages, because nobody has just published
// them. So when the link comes up, the successor is queued as an ordinary message, behind the one that it has replaced.
//
// A queue that overflows can drop a successor too. It drops its oldest waiting messages, and keeps those in flight,
// among which the outdated message may be. That successor is older than all messages that still wait, so it goes before
// them.

// missingSuccessors returns the latest retained message of each topic whose last retained message in the queue has been
// replaced, the oldest first. It is called when the link comes up.
func (q *leafQueue) missingSuccessors() (successors []Queued) {
	if !q.session.table.has(rules.MQTTSuccessorsFollow) {
		return nil // the log entries of older releases have to replay as they did then
	}

	lastQueuedSeq := q.lastQueuedRetained()
	for _, latest := range slices.SortedFunc(maps.Keys(lastQueuedSeq), retained.BySequence) {
		origin := Origin(latest.Origin)
		// Where a message has come from may forbid this link. For example, no message goes from one hub to another.
		if latest.Seq > lastQueuedSeq[latest] && q.acceptsOrigin(origin) && !q.isOperatorsRemoval(latest) {
			successors = append(successors, Queued{Seq: latest.Seq, QoS: 1, Retain: true, EnvelopeFlags: uint8(q.flagsForOrigin(origin))})
		}
	}
	return successors
}

// sendOlderSuccessors puts those successors into the window that are older than the waiting messages, and returns the
// others. At the front of a full queue, the next message would displace them again. The window may be full too, but
// it grows by at most one message for each that is in flight, and advance offers the excess when there is room.
func (q *leafQueue) sendOlderSuccessors(successors []Queued) (others []Queued) {
	waiting := &q.session.queue
	for i, m := range successors {
		isOlder := waiting.Len() > 0 && m.Seq < waiting.Front().Seq
		if !isOlder || !q.tryAddEvenIfSlow(m, inOrder) { // like the message in flight that it replaces
			return successors[i:]
		}
	}
	return nil
}

// isOperatorsRemoval reports whether a value is a tombstone that leafremove.go has stored in this system. Nobody has
// published that empty message, so no stream may store it. It crosses only as a resent value.
func (q *leafQueue) isOperatorsRemoval(v *retained.Value) bool {
	_, publisher := q.orderKeys(v.Seq)
	return publisher == held.OperatorPublisher
}

// lastQueuedRetained returns, for each topic, the sequence of its last retained message in the queue. A topic is
// represented by its latest retained message in this system.
func (q *leafQueue) lastQueuedRetained() map[*retained.Value]uint64 {
	t := q.session.table
	t.meter.Work += cost.Of(q.session.messageCount(), cost.Examine) // the meter limits how much one log entry may do

	lastSeq := map[*retained.Value]uint64{}
	for m := range q.allMessages {
		if !isPublishedRetained(&m) {
			continue
		}
		latest := t.retained.Latest(t.leafQueues.subjectOf(m.Seq))
		if latest == nil || latest.Seq < m.Seq {
			continue // nothing here has replaced m, which may have been passed on without being retained
		}
		lastSeq[latest] = m.Seq
	}
	return lastSeq
}

// retainedSuccessorsInFlight returns the successors among the messages that are sent and not acknowledged: each
// retained message behind the first durable one of its topic. It identifies them by Delivery.Number, the number under
// which a message crosses the link, and by which the far end recognizes a repetition.
//
// When the link fails, the queue must keep these although they may not be durable themselves. The far end may have got
// them already. If they were dropped, the next link would queue them again under new numbers, and the far end
// would take them for new messages.
func (q *leafQueue) retainedSuccessorsInFlight() map[uint64]bool {
	if !q.session.table.has(rules.MQTTSuccessorsFollow) {
		return nil
	}

	successors, hasDurable := map[uint64]bool{}, map[Key]bool{}
	for _, d := range q.session.window.Deliveries() {
		if !isPublishedRetained(&d.Queued) {
			continue
		}
		topic, _ := q.orderKeys(d.Seq) // a hash of the topic
		switch {
		case hasDurable[topic]:
			successors[d.Number] = true
		case q.isDurable(&d.Queued):
			hasDurable[topic] = true
		}
	}
	return successors
}

// isPublishedRetained reports whether a message is retained, and was queued because somebody has published it. The
// opposite is a retained message that is only sent again.
func isPublishedRetained(m *Queued) bool { return m.Retain && !isResent(m) }
