package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/held"
)

// This file lets rare messages cross a leaf connection before the backlog of an outage.
//
// A site stores the MQTT messages for its hub in a queue. After a day offline, that backlog may take hours to send. An
// alarm that was queued during the outage should not wait for all sensor readings before it. MQTT has no priorities,
// but urgent messages tend to come from devices that say little. So when the connection comes up, the messages of
// low-volume publishers are sent first. A publisher is low-volume if it has far fewer messages in the queue than the
// busiest one.
//
// A message still never overtakes an earlier message of its own publisher or its own topic. The queue knows both by a
// hash, called a Key. For example:
//
//	publisher  topic     messages  when they cross
//	meter      readings  20,000    in their turn
//	detector   smoke     1         first, because the detector is low-volume
//	detector   readings  1         in its turn, behind the meter's messages on that topic
//	detector   smoke     1         in its turn, behind the detector's previous message
//
// The same search runs when a stream at the far end reports that it is slow. The backlog may then stand still for a
// long time, so the messages of all publishers may pass, except those for that stream.

const (
	// A publisher is low-volume if it has at most lowVolumeMessagesMax in the queue, and the busiest publisher has at
	// least lowVolumeRatio times as many.
	lowVolumeMessagesMax = 16
	lowVolumeRatio       = 16
)

// sendAheadOfBacklog moves the waiting messages of some publishers into the window, which has the messages that are
// being sent, as far as they may overtake.
func (q *leafQueue) sendAheadOfBacklog(publishers map[Key]bool) {
	if len(publishers) == 0 || !q.allowsOvertaking() {
		return
	}
	if q.hasUnknownPublisher() {
		return // a waiting message without a recorded publisher might be from any of them
	}

	// The search visits the messages in their order. A key is in unblocked only while all earlier messages with that
	// key have been sent. In the example above, the meter's first message stays, and so blocks "readings". The
	// detector's reading then stays too, and so blocks the detector.
	unblocked := q.orderKeysOfMessagesFrom(publishers)
	sendOrBlock := func(m Queued) (leavesQueue bool) {
		// A message that will never be sent is normally dropped at the front of the queue. Behind a slow stream it would
		// not get there, and would block its publisher.
		if q.slowStreams.any() && !q.session.measure(&Delivery{Queued: m}) {
			return true
		}
		topic, publisher := q.orderKeys(m.Seq)
		if unblocked[topic] && unblocked[publisher] && q.trySendAhead(m) {
			return true
		}
		delete(unblocked, topic)
		delete(unblocked, publisher)
		return false
	}
	q.session.removeWaitingIf(sendOrBlock)
}

// orderKeysOfMessagesFrom returns the keys of the given publishers, and of all topics on which they have waiting
// messages.
func (q *leafQueue) orderKeysOfMessagesFrom(publishers map[Key]bool) map[Key]bool {
	t, waiting := q.session.table, &q.session.queue
	t.meter.Work += cost.Of(waiting.Len(), cost.Examine)

	keys := map[Key]bool{}
	for m := range waiting.Cursor().All {
		if topic, publisher := q.orderKeys(m.Seq); publishers[publisher] {
			keys[topic], keys[publisher] = true, true
		}
	}
	return keys
}

// trySendAhead sends a waiting message before its turn, unless it has expired or too many bytes have overtaken already.
// The usual bound is the size with which the window of a new connection begins.
func (q *leafQueue) trySendAhead(m Queued) (sent bool) {
	t := q.session.table
	if !q.hasRoomToOvertake(LeafWindowBytesMin) || m.Expired(t.stream.Now()) {
		return false
	}
	return q.tryAddToWindow(m, overtaking)
}

// lowVolumePublishers returns the keys of the low-volume publishers.
func (q *leafQueue) lowVolumePublishers() map[Key]bool {
	return q.publishersWithAtMost(min(lowVolumeMessagesMax, q.busiestPublisherCount()/lowVolumeRatio))
}

// publishersWithAtMost returns the keys of the publishers that have waiting messages, but no more than a number.
func (q *leafQueue) publishersWithAtMost(messages int32) map[Key]bool {
	publishers := map[Key]bool{}
	for key, count := range q.session.queue.KeyCounts() { // order-free: the result is a set
		if isPublisherKey(key) && count <= messages {
			publishers[key] = true
		}
	}
	return publishers
}

// busiestPublisherCount returns the highest number of waiting messages that any one publisher has.
func (q *leafQueue) busiestPublisherCount() (busiest int32) {
	for key, count := range q.session.queue.KeyCounts() { // order-free: the result is a maximum
		if isPublisherKey(key) {
			busiest = max(busiest, count)
		}
	}
	return busiest
}

// isPublisherKey reports whether a key is the hash of a publisher, and not of a topic.
func isPublisherKey(key Key) bool { return key&held.TopicBit == 0 }
