package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/held"
)

// This file lets rare messages cross a leaf connection before the backlog of an outage.
//
// After a day offline, a site's queue for its hub may hold hours of sending. An alarm that was queued during the outage
// should not wait for all sensor readings before it. MQTT has no priorities, but urgent messages tend to come from
// devices that say little. So when the link comes up, the messages of quiet publishers are sent first. A publisher is
// quiet if it has far fewer messages in the queue than the busiest one.
//
// A message still never overtakes an earlier message of its own publisher or its own topic. The queue knows both by a
// hash, called a Key. For example:
//
//	publisher  topic     messages  when they cross
//	meter      readings  20,000    in their turn
//	detector   smoke     1         first, because the detector is quiet
//	detector   readings  1         in its turn, behind the meter's messages on that topic
//	detector   smoke     1         in its turn, behind the detector's previous message

const (
	// A publisher is quiet if it has at most quietMessagesMax in the queue, and the busiest publisher has at least
	// quietRatio times as many.
	quietMessagesMax = 16
	quietRatio       = 16
)

// sendQuietPublishers moves the messages of quiet publishers from the queue into the window, as far as there is room to
// overtake.
func (q *leafQueue) sendQuietPublishers() {
	t := q.session.table
	quiet := q.quietPublishers()
	if len(quiet) == 0 || !q.kind.allowsOvertaking() || q.hasUnknownPublisher() {
		return
	}

	// unblocked begins with the keys of the quiet publishers and of their topics. A key leaves it with the first
	// message that stays queued.
	unblocked := map[Key]bool{}
	t.meter.Work += cost.Of(q.session.queue.Len(), cost.Examine)
	for m := range q.session.queue.Cursor().All {
		if topic, publisher := q.orderKeys(m.Seq); quiet[publisher] {
			unblocked[topic], unblocked[publisher] = true, true
		}
	}

	// extract visits the messages in their order, and takes those out of the queue that were sent.
	q.session.extract(func(m Queued) (sent bool) {
		topic, publisher := q.orderKeys(m.Seq)
		keepsOrder := unblocked[topic] && unblocked[publisher]
		mayOvertake := keepsOrder && q.hasRoomToOvertake(LeafWindowBytesMin) && !m.Expired(t.stream.Now())
		sent = mayOvertake && q.trySend(m, overtaking)
		if !sent { // later messages of this topic or this publisher must not pass this one
			delete(unblocked, topic)
			delete(unblocked, publisher)
		}
		return sent
	})
}

// quietPublishers returns the keys of the quiet publishers. While a stream at the far end is slow (leafoverflow.go),
// all publishers count as quiet, because the queue may not move for a long time.
func (q *leafQueue) quietPublishers() map[Key]bool {
	isPublisher := func(key Key) bool { return key&held.TopicBit == 0 }
	var busiest int32
	for key, count := range q.session.queue.KeyCounts() { // order-free: a maximum
		if isPublisher(key) {
			busiest = max(busiest, count)
		}
	}

	quietCountMax := min(quietMessagesMax, busiest/quietRatio)
	quiet := map[Key]bool{}
	for key, count := range q.session.queue.KeyCounts() { // order-free: a set
		if isPublisher(key) && (q.slow.any() || count <= quietCountMax) {
			quiet[key] = true
		}
	}
	return quiet
}
