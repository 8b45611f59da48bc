package mqtt

import (
	"weir/model/fields"
	"weir/model/rules"
)

// An expired message frees its storage at once, but keeps its place in a queue, and its memory, until it reaches the front. Behind a message
// without a lifetime, expired ones could fill a queue and have publishes refused for good. So the leader has the queues swept in turn while
// the table holds many of them.

const (
	// Sweeps are due while at least sweptFrom of the held messages, and one in sweptShare, have expired.
	sweptFrom  = 16384
	sweptShare = 8
	// placesPerSweep is the length of the queues together from which a control takes no further queue, and queuesPerSweep bounds their number.
	placesPerSweep = 8 * stepsPerCommand
	queuesPerSweep = 64
)

// Sweep is a plan to take the expired messages out of some queues.
type Sweep struct {
	// Control carries it out. It is nil if none is due.
	Control []byte
	// Next is the slot at which the next plan should begin. Steps counts the sessions and messages that the plan and its control visit.
	Next, Steps int
}

// PlanSweep plans to sweep the queues from a slot on. The table does not change.
func (t *Table) PlanSweep(from int) (plan Sweep) {
	expired := len(t.lifetimes.items) - len(t.lifetimes.free) - len(t.removalTimers)
	if expired < sweptFrom || expired < len(t.held)/sweptShare || !t.has(rules.MQTTKeepsAcknowledged) {
		return Sweep{Next: from}
	}

	control, queues, slots := []byte{controlSweep}, 0, t.Slots()
	for i := 0; i < slots && plan.Steps < i+placesPerSweep && queues < queuesPerSweep; i++ {
		slot := (from + i) % slots
		plan.Next = slot + 1
		plan.Steps++
		if s := t.sessions.items[slot]; s != nil && !s.ended && s.expiring > 0 {
			plan.Steps += s.queue.length
			if t.hasExpired(s.queue.queueCursor) {
				control = s.appendQueueName(control)
				plan.Control = control
				queues++
			}
		}
	}
	return plan
}

// hasExpired reports whether a sweep would shorten a queue. Expired messages that are in flight keep sweeps due, but no sweep removes them.
func (t *Table) hasExpired(queue queueCursor) bool {
	for m := range queue.all {
		if m.Expires = t.held[m.Seq].expires(); m.expired(t.stream.Now()) {
			return true
		}
	}
	return false
}

// sweepNamed applies the control of a Sweep.
func (t *Table) sweepNamed(r *fields.Reader) {
	for r.Len() > 0 {
		if s := t.findQueue(r); s != nil && s.expiring > 0 {
			t.extractExpired(s)
			t.advance(s) // the next one may have another QoS
		}
	}
}

// extractExpired takes all expired messages out of a queue.
func (t *Table) extractExpired(s *Session) {
	t.extract(s, func(m Queued) bool { return m.expired(t.stream.Now()) })
	s.swept = s.enqueued()
}
