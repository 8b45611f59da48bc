package mqtt

import (
	"maps"
	"slices"

	"weir/model/cost"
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
// The other system would get "Offline" last, and believe that the device is gone. The usual repair of retained values
// (leafresend.go) is not enough here, because streams never get a resent value. So when the link comes up, the
// successor is queued as an ordinary message, behind the one that it has replaced.

// enqueueRetainedSuccessors queues the present value of each topic whose last retained message in the queue has been
// replaced. It is called when the link comes up.
func (q *leafQueue) enqueueRetainedSuccessors() {
	t := q.session.table
	if !t.has(rules.MQTTSuccessorsFollow) {
		return
	}

	// isMissing has an entry for the present value of each topic with a retained message in the queue. The loop visits
	// the messages in order, so the topic's last message decides: the value is missing unless it is that message.
	isMissing := map[*retained.Value]bool{}
	t.meter.Work += cost.Of(q.session.messageCount(), cost.Examine)
	for m := range q.allMessages {
		if !isPublishedRetained(&m) {
			continue
		}
		v := t.retained.Latest(t.leafQueues.subjectOf(m.Seq))
		if v != nil && v.Seq >= m.Seq && q.acceptsOrigin(Origin(v.Origin)) {
			isMissing[v] = v.Seq != m.Seq
		}
	}

	for _, v := range slices.SortedFunc(maps.Keys(isMissing), retained.BySequence) {
		if isMissing[v] {
			q.enqueue(Queued{Seq: v.Seq, Retain: true, EnvelopeFlags: uint8(q.flagsForOrigin(Origin(v.Origin)))})
		}
	}
}

// retainedSuccessorsInFlight returns the numbers of the sent and unacknowledged messages that are successors of a
// durable one.
//
// When the link fails, the queue must keep these although they may not be durable themselves. The far end may have got
// them already. If they were dropped, enqueueRetainedSuccessors would queue them again under new numbers, and the far
// end would take them for new messages.
func (q *leafQueue) retainedSuccessorsInFlight() map[uint64]bool {
	if !q.session.table.has(rules.MQTTSuccessorsFollow) {
		return nil
	}

	successors, hasDurableValue := map[uint64]bool{}, map[Key]bool{}
	for _, d := range q.session.window.Deliveries() {
		if !isPublishedRetained(&d.Queued) {
			continue
		}
		if topic, _ := q.orderKeys(d.Seq); hasDurableValue[topic] {
			successors[d.Number] = true
		} else {
			hasDurableValue[topic] = q.isDurable(&d.Queued)
		}
	}
	return successors
}

// isPublishedRetained reports whether a message is retained, and was queued because somebody has published it. The
// opposite is a retained message that is only sent again.
func isPublishedRetained(m *Queued) bool { return m.Retain && !isResent(m) }
