package mqtt

import "weir/model/mqtt/internal/held"

// This file decides whether a new message may overtake the backlog of a leaf queue. A leaf queue keeps MQTT messages
// for the system at the far end of a leaf connection (a link).
//
// MQTT promises an order only for one publisher and for one topic. So an alarm need not wait for a day's readings of
// other devices: it may skip the waiting messages, and go straight into the window, which has the messages that are
// being sent. For example, while a meter's messages on the topic "readings" wait:
//
//	publisher  topic     the new message
//	detector   smoke     overtakes
//	detector   readings  waits, because its topic has waiting messages
//	meter      battery   waits, because its publisher has waiting messages

// overtakingBytesMax bounds the unacknowledged messages that have overtaken the backlog while a stream at the far end
// is slow. The backlog stands still then, and cannot be starved, so the bound is generous. Only one window of these
// messages is on the link at a time.
const overtakingBytesMax = 16 * LeafWindowBytesMax

// allowsOvertaking reports whether the queue may reorder any messages. A parked queue, which feeds a local stream, may
// not, because the stream has to get its messages in the order in which they have crossed the link.
func (q *leafQueue) allowsOvertaking() bool { return !q.isParked() }

// mayOvertake reports whether a new message may go before the messages that wait.
func (q *leafQueue) mayOvertake(m *Queued) bool {
	if !q.session.Connected() || q.session.queue.Len() == 0 || !q.allowsOvertaking() {
		return false
	}
	// Overtaking messages get half a window of their own. So they neither wait for room, nor starve the backlog.
	if load := q.session.window.Load(); !q.hasRoomToOvertake(load.BytesMax / 2) {
		return false
	}
	if isResent(m) {
		return false // an old retained message that is sent only in case the far end lacks it is not urgent
	}
	return q.followsNoWaitingMessage(m)
}

// followsNoWaitingMessage reports whether the order of topics and publishers lets a new message pass all that wait.
func (q *leafQueue) followsNoWaitingMessage(m *Queued) bool {
	waiting := q.session.queue.KeyCounts() // the number of waiting messages for each topic and each publisher
	topic, publisher := q.orderKeys(m.Seq)
	return waiting[topic] == 0 && waiting[publisher] == 0 && !q.hasUnknownPublisher()
}

// hasRoomToOvertake reports whether the unacknowledged messages that have overtaken the backlog are below their bound.
// That bound is usualBytesMax, or overtakingBytesMax while a stream is slow.
func (q *leafQueue) hasRoomToOvertake(usualBytesMax int) bool {
	usage := q.session.window.Usage()
	if q.slowStreams.any() {
		return usage.Overtaking < overtakingBytesMax
	}
	return usage.Overtaking < int64(usualBytesMax)
}

// hasUnknownPublisher reports whether a waiting message has no recorded publisher, like a retained message that an old
// release has stored. It might be from any publisher, so no message may overtake it.
func (q *leafQueue) hasUnknownPublisher() bool {
	return q.session.queue.KeyCounts()[held.FormerPublisher] > 0
}
