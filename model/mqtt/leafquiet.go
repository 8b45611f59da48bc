package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/held"
)

// A leaf queue (leafqueue.go) may have a long backlog for its link. While the link is up, a new message overtakes that backlog if its
// publisher and its topic have nothing waiting (leafQueue.mayOvertake). But an alarm that was queued during an outage would still wait for
// all sensor readings before it. So when the link comes up, the messages of quiet publishers are sent first. A publisher is quiet if it has
// far fewer messages in the queue than the busiest one. A message still never overtakes an earlier message with its topic or its publisher.
// Both are known by their Key, which is a hash.
//
// Suppose that a meter has queued 20,000 readings, and then a smoke detector three alarms. The detector is quiet, and its alarms cross first.
// If the meter has also published on the topic of the second alarm, that alarm has to wait, and so has the third one behind it.

const (
	// A publisher is quiet if it has at most quietMessagesMax in the queue, and the busiest publisher has at least quietRatio times as many.
	quietMessagesMax = 16
	quietRatio       = 16
)

// sendQuietPublishers moves the messages of quiet publishers from the queue into the window, as far as there is room to overtake.
func (q *leafQueue) sendQuietPublishers() {
	t := q.table
	quiet := q.quietPublishers()
	if len(quiet) == 0 || !q.kind.allowsOvertaking() || q.hasUnknownPublisher() {
		return
	}

	// unblocked begins with the keys of the quiet publishers and of their topics. A key leaves it with the first message that stays queued.
	unblocked := map[Key]bool{}
	t.meter.Work += cost.Of(q.queue.Len(), cost.Examine)
	for m := range q.queue.Cursor().All {
		if topic, publisher := q.keysOf(m.Seq); quiet[publisher] {
			unblocked[topic], unblocked[publisher] = true, true
		}
	}

	// extract visits the messages in their order, and takes those out of the queue that were sent.
	q.extract(func(m Queued) (sent bool) {
		topic, publisher := q.keysOf(m.Seq)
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

// quietPublishers returns the keys of the quiet publishers. While a stream at the far end is slow (leafoverflow.go), all publishers
// count as quiet, because the queue may not move for a long time.
func (q *leafQueue) quietPublishers() map[Key]bool {
	isPublisher := func(key Key) bool { return key&held.TopicBit == 0 }
	var busiest int32
	for key, count := range q.queue.KeyCounts() { // order-free: a maximum
		if isPublisher(key) {
			busiest = max(busiest, count)
		}
	}

	quietCountMax := min(quietMessagesMax, busiest/quietRatio)
	quiet := map[Key]bool{}
	for key, count := range q.queue.KeyCounts() { // order-free: a set
		if isPublisher(key) && (q.slow.any() || count <= quietCountMax) {
			quiet[key] = true
		}
	}
	return quiet
}
