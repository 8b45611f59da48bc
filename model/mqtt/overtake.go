package mqtt

import (
	"math"

	"weir/model/cost"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/queue"
	"weir/model/rules"
)

// A worker may need an answer before it acknowledges its jobs. So a message at QoS 0, which needs no acknowledgement itself, overtakes the
// queue unless that has a message with one of its keys.

// NextWaiting returns the sequence of the next message with a key that waits for room in the window of a session, or a number above all
// sequences. It returns 0 if a queue is too long to tell, or indexing has used up the budget. The replicated state does not change.
func (t *Table) NextWaiting(s *Session, key Key, budget *cost.Work) uint64 {
	next := s.queue.NextWithKey(key, budget)
	for _, sub := range s.memberships {
		if backlog := sub.route.backlog; backlog != nil && !sub.suspended {
			next = min(next, backlog.queue.NextWithKey(key, budget))
		}
	}

	for _, d := range s.window.Unoffered() {
		if keys := t.KeysOf(d.Seq); !d.Received && (keys[0] == key || keys[1] == key || keys[0] == held.AnyKey) {
			return min(next, d.Seq)
		}
	}
	return next
}

// overtake makes a message a delivery ahead of the queue, and reports false if it need not or may not be one.
func (s *Session) overtake(m Queued) bool {
	t := s.table
	awaitsAcks := m.QoS == 0 && s.window.Load().Unacked > 0 && (s.Behind() || !s.window.Admits(0))
	if !awaitsAcks || !t.has(rules.MQTTKeyedOrder) {
		return false
	}

	size, stored := t.stream.Size(m.Seq)
	number := s.window.NextNumber()
	if !s.window.AdmitsOvertaking() || !stored || number == 0 || m.Expired(t.stream.Now()) {
		return false
	}

	t.meter.Work += cost.Visit
	unlimited := cost.Work(math.MaxInt64) // all replicas need the same answer
	keys := t.KeysOf(m.Seq)
	for _, key := range [...]Key{keys[1], keys[0]} { // the publisher tends to be found sooner
		if key == held.AnyKey || t.NextWaiting(s, key, &unlimited) != queue.NothingWaits {
			return false
		}
	}

	s.markChanged()
	m.Expires = t.held.Hold(m.Seq).Expires()
	s.window.Add(&Delivery{Queued: m, Number: number, Overtakes: true, Size: uint32(size)}, true)
	return true
}
