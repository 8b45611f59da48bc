package mqtt

import "weir/model/cost"

// While a leaf queue is linked, the message of a publisher that has nothing waiting passes the backlog (leafQueues.mayOvertake). An alarm
// from the time of the outage would still wait for all readings before it. So when a queue is linked again, the messages of quiet publishers
// go first, unless an earlier message with their topic or publisher stays behind.
//
// Suppose that a meter has queued 20,000 readings, and then a smoke detector three alarms. The detector is quiet, and its alarms cross first.
// If the meter has also published on the topic of the second alarm, only the first one does.

const (
	// A publisher is quiet if it has at most quietMessages in the queue, and the busiest has quietRatio times as many.
	quietMessages = 16
	quietRatio    = 16
)

// promoteQuiet makes deliveries of up to one window of the messages of quiet publishers.
func (q *leafQueues) promoteQuiet(s *Session) {
	t, l := q.table, s.leaf
	quiet := l.quietPublishers(s.waitsForStream())
	if len(quiet) == 0 || l.Stream != "" || l.waiting[formerPublisher] > 0 {
		return
	}

	// passable has the keys of those publishers and of their topics, until a message with the key stays behind.
	passable := map[Key]bool{}
	t.work += cost.Of(s.queue.length, cost.Examine)
	for m := range s.queue.all {
		if keys := t.exactKeysOf(m.Seq); quiet[keys[1]] {
			passable[keys[0]], passable[keys[1]] = true, true
		}
	}

	t.extract(s, func(m Queued) bool {
		keys := t.exactKeysOf(m.Seq)
		passes := passable[keys[0]] && passable[keys[1]] && s.mayOvertakeMore(LeafWindowBytesMin) && !m.expired(t.stream.Now())
		if passes && q.send(s, m, true) {
			return true
		}
		delete(passable, keys[0])
		delete(passable, keys[1])
		return false
	})
}

// quietPublishers returns their keys. While a queue waits for a stream, all publishers count as quiet.
func (l *leafState) quietPublishers(all bool) map[Key]bool {
	var busiest int32
	for key, count := range l.waiting { // order-free: a maximum
		if !key.ofTopic() {
			busiest = max(busiest, count)
		}
	}

	quiet := map[Key]bool{}
	for key, count := range l.waiting { // order-free: a set
		if !key.ofTopic() && (all || count <= min(quietMessages, busiest/quietRatio)) {
			quiet[key] = true
		}
	}
	return quiet
}
