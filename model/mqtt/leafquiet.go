package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/held"
)

// While a link is up, a new message overtakes the queue if its publisher and its topic have nothing waiting (leafQueue.mayOvertake). But an
// alarm that was queued during an outage would still wait for all readings before it. So when the link comes up, the messages of quiet
// publishers are sent first. A publisher is quiet if it has far fewer messages in the queue than the busiest one. A message still never
// overtakes an earlier message with its topic or its publisher.
//
// Suppose that a meter has queued 20,000 readings, and then a smoke detector three alarms. The detector is quiet, and its alarms cross first.
// If the meter has also published on the topic of the second alarm, that alarm has to wait, and so has the third one behind it.

const (
	// A publisher is quiet if it has at most quietMessages in the queue, and the busiest publisher has quietRatio times as many.
	quietMessages = 16
	quietRatio    = 16
)

// sendQuietPublishers moves the messages of quiet publishers from the queue into the window, as far as there is room to overtake.
func (q *leafQueue) sendQuietPublishers() {
	t := q.table
	quiet := q.quietPublishers()
	// A message whose publisher is not known any more may be from any of the quiet ones, so nothing may overtake it.
	hasUnknownPublisher := q.queue.KeyCounts()[held.FormerPublisher] > 0
	if len(quiet) == 0 || !q.kind.allowsOvertaking() || hasUnknownPublisher {
		return
	}

	// unblocked begins with the keys of the quiet publishers and of their topics. A key leaves it with the first message that stays queued.
	unblocked := map[Key]bool{}
	t.meter.Work += cost.Of(q.queue.Len(), cost.Examine)
	for m := range q.queue.Cursor().All {
		keys := t.held.Keys(m.Seq)
		if topic, publisher := keys[0], keys[1]; quiet[publisher] {
			unblocked[topic], unblocked[publisher] = true, true
		}
	}

	q.extract(func(m Queued) (sent bool) {
		keys := t.held.Keys(m.Seq)
		topic, publisher := keys[0], keys[1]
		mayOvertake := unblocked[topic] && unblocked[publisher] && q.hasRoomToOvertake(LeafWindowBytesMin) && !m.Expired(t.stream.Now())
		sent = mayOvertake && q.trySend(m, overtaking)
		if !sent {
			delete(unblocked, topic)
			delete(unblocked, publisher)
		}
		return sent
	})
}

// quietPublishers returns the keys of the quiet publishers. While a stream is slow, all publishers count as quiet, because the queue may
// not move for a long time (leafoverflow.go).
func (q *leafQueue) quietPublishers() map[Key]bool {
	isPublisher := func(key Key) bool { return key&held.TopicBit == 0 }
	var busiest int32
	for key, count := range q.queue.KeyCounts() { // order-free: a maximum
		if isPublisher(key) {
			busiest = max(busiest, count)
		}
	}

	quiet := map[Key]bool{}
	for key, count := range q.queue.KeyCounts() { // order-free: a set
		if isPublisher(key) && (q.slow.any() || count <= min(quietMessages, busiest/quietRatio)) {
			quiet[key] = true
		}
	}
	return quiet
}
