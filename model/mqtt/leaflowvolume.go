package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/held"
)

// This file lets rare messages cross a leaf connection before the backlog of an outage.
//
// After a day offline, a site's queue for its hub may hold hours of sending. An alarm that was queued during the outage
// should not wait for all sensor readings before it. MQTT has no priorities, but urgent messages tend to come from
// devices that say little. So when the link comes up, the messages of low-volume publishers are sent first. A publisher
// is low-volume if it has far fewer messages in the queue than the busiest one.
//
// A message still never overtakes an earlier message of its own publisher or its own topic. The queue knows both by a
// hash, called a Key. For example:
//
//	publisher  topic     messages  when they cross
//	meter      readings  20,000    in their turn
//	detector   smoke     1         first, because the detector is low-volume
//	detector   readings  1         in its turn, behind the meter's messages on that topic
//	detector   smoke     1         in its turn, behind the detector's previous message

const (
	// A publisher is low-volume if it has at most lowVolumeMessagesMax in the queue, and the busiest publisher has at
	// least lowVolumeRatio times as many.
	lowVolumeMessagesMax = 16
	lowVolumeRatio       = 16
)

// sendLowVolumeFirst moves the messages of low-volume publishers from the queue into the window, as far as there is
// room to overtake.
func (q *leafQueue) sendLowVolumeFirst() {
	publishers := q.lowVolumePublishers()
	if len(publishers) == 0 || !q.kind.allowsOvertaking() || q.hasUnknownPublisher() {
		return
	}

	// A key stays unblocked until a message with that key has to stay in the queue.
	unblocked := q.orderKeysOfMessagesFrom(publishers)
	q.session.removeWaitingIf(func(m Queued) (sent bool) { // visits the messages in their order
		topic, publisher := q.orderKeys(m.Seq)
		if unblocked[topic] && unblocked[publisher] && q.trySendAhead(m) {
			return true
		}
		delete(unblocked, topic)
		delete(unblocked, publisher)
		return false
	})
}

// orderKeysOfMessagesFrom returns the keys of the topics and the publishers of all waiting messages from some
// publishers.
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

// trySendAhead sends a waiting message before its turn, unless it has expired or there is no room to overtake.
func (q *leafQueue) trySendAhead(m Queued) (sent bool) {
	t := q.session.table
	if !q.hasRoomToOvertake(LeafWindowBytesMin) || m.Expired(t.stream.Now()) {
		return false
	}
	return q.trySend(m, overtaking)
}

// lowVolumePublishers returns the keys of the low-volume publishers. While a stream at the far end is slow
// (leafoverflow.go), all publishers count as low-volume, because the queue may not move for a long time.
func (q *leafQueue) lowVolumePublishers() map[Key]bool {
	isPublisher := func(key Key) bool { return key&held.TopicBit == 0 }
	var busiest int32
	for key, count := range q.session.queue.KeyCounts() { // order-free: a maximum
		if isPublisher(key) {
			busiest = max(busiest, count)
		}
	}

	countMax := min(lowVolumeMessagesMax, busiest/lowVolumeRatio)
	isLowVolume := map[Key]bool{}
	for key, count := range q.session.queue.KeyCounts() { // order-free: a set
		qualifies := count <= countMax || q.slowStreams.any()
		if isPublisher(key) && qualifies {
			isLowVolume[key] = true
		}
	}
	return isLowVolume
}
