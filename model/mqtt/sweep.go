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
	expired := t.held.Expired()
	if expired < sweptFrom || expired < t.held.Len()/sweptShare || !t.has(rules.MQTTKeepsAcknowledged) {
		return Sweep{Next: from}
	}

	control, queues, slots := []byte{controlSweep}, 0, t.Slots()
	for i := 0; i < slots && plan.Steps < i+placesPerSweep && queues < queuesPerSweep; i++ {
		slot := (from + i) % slots
		plan.Next = slot + 1
		plan.Steps++
		if box := t.mailboxes.Items()[slot]; box != nil && !box.ended && box.queue.MayExpire() {
			plan.Steps += box.queue.Len()
			if box.hasExpired() {
				control = box.appendQueueName(control)
				plan.Control = control
				queues++
			}
		}
	}
	return plan
}

// hasExpired reports whether a sweep would shorten a queue. Expired messages that are in flight keep sweeps due, but no sweep removes them.
func (box *mailbox) hasExpired() bool {
	for m := range box.queue.Cursor().All {
		if m.Expires = box.table.held.Get(m.Seq).Expires(); m.Expired(box.table.stream.Now()) {
			return true
		}
	}
	return false
}

// sweepNamed applies the control of a Sweep.
func (t *Table) sweepNamed(r *fields.Reader) {
	for r.Len() > 0 {
		if box := t.findQueue(r); box != nil && box.queue.MayExpire() {
			box.markChanged()
			box.queue.RemoveExpired()
			box.owner.advance() // the next one may have another QoS
		}
	}
}
