package mqtt

import (
	"time"

	"weir/model/cost"
	"weir/model/fields"
	"weir/model/rules"
)

// Whether a queue is full depends on its size, so all replicas have to agree on that. They do not agree on held.size, because a replica
// that loads a checkpoint cannot tell how large an expired or purged message was. So a session keeps a count of its own, in the checkpoint.
//
// The retained messages that a new subscription gets are stored anyway, and are not charged.

// charge is the storage that is held against a session. It is zero before rules.MQTTQueuesLeaveRoom.
type charge struct {
	// queued adds up the Footprint of the messages in the queue. It is exact unless messages have left the stream while they waited.
	// Invariant: queued >= 0, and queued == 0 if the backlog is empty.
	queued int64
	// refusingSince is when the session first had a publish refused, and refusingBytes what it was charged then. Both return to 0 once it
	// has recovered; see noteRecovery.
	refusingSince, refusingBytes int64
}

// deliveryOverhead stands for the subject and the framing of a stored message, which Delivery.size lacks.
const deliveryOverhead = 64

// charge returns what a delivery that has its message adds to outbox.flightCharge.
func (d *Delivery) charge() int64 {
	if d.initial {
		return 0
	}
	return int64(d.size) + deliveryOverhead
}

// backlog counts the messages in the queue that are charged.
func (o *outbox) backlog() int { return o.queue.length - o.initial }

// charged returns the bytes that are held against a session, for its queue and its deliveries.
func (s *Session) charged() int64 { return s.charge.queued + s.flightCharge }

// chargeOf returns what a message adds to charge.queued, or 0 if it is gone.
func (t *Table) chargeOf(m *Queued) int64 {
	if m.initial || !t.has(rules.MQTTQueuesLeaveRoom) {
		return 0
	}
	return int64(t.stream.Footprint(m.Seq))
}

// discharge follows a message that has left a queue. One that is gone is taken to have had the average size.
func (t *Table) discharge(s *Session, m *Queued) {
	c := &s.charge
	if s.backlog() == 0 {
		c.queued = 0
	}
	if m.initial || c.queued == 0 {
		return
	}

	bytes := t.chargeOf(m)
	if bytes == 0 {
		bytes = c.queued / int64(s.backlog()+1)
	}
	c.queued = max(c.queued-bytes, 0)
}

// noteRefusal notes that a session has a publish refused, and returns for how long it has been doing so.
func (t *Table) noteRefusal(s *Session) time.Duration {
	c, now := &s.charge, t.stream.Now()
	if c.refusingSince == 0 || c.refusingSince > now { // the clock may have been set back
		t.touch(s)
		c.refusingSince, c.refusingBytes = now, s.charged()
	}
	return time.Duration(now - c.refusingSince)
}

// noteRecovery forgets the refusals of a session that has worked off half of its queue, or that has room and has had no publish refused for
// SlowConsumerPatience. Room alone is not enough, because a subscriber that stays too slow has some between any two refusals.
func (t *Table) noteRecovery(s *Session) {
	c := &s.charge
	if c.refusingSince == 0 {
		return
	}

	// Any refusal in the second of these two periods would have closed the session.
	calm := time.Duration(t.stream.Now()-c.refusingSince) >= 2*SlowConsumerPatience
	if s.charged() <= c.refusingBytes/2 || calm && t.full(s, 0) == "" {
		t.touch(s)
		c.refusingSince, c.refusingBytes = 0, 0
	}
}

// ChargeQueues charges the sessions for their queues, in the command that puts rules.MQTTQueuesLeaveRoom in force. It returns the work done.
func (t *Table) ChargeQueues() cost.Work {
	// Weighing millions of messages would stall the replica, so a queue is estimated from its beginning. The queues share the effort.
	const weighedInAll, weighedAtLeast = 1 << 16, 4
	sample := int64(max(weighedInAll/max(len(t.byClientID), 1), weighedAtLeast))
	for _, s := range t.sessionsByAge() {
		var weighed, bytes int64
		for queue := s.queue.queueCursor; queue.length > 0 && weighed < sample; {
			if m := queue.next(); !m.initial {
				weighed, bytes = weighed+1, bytes+t.chargeOf(&m)
			}
		}
		if weighed > 0 {
			t.touch(s)
			t.work += cost.Of(int(weighed), cost.Visit)
			s.charge.queued = bytes * int64(s.backlog()) / weighed
		}
	}
	return t.endCommand()
}

func (c *charge) append(dst []byte) []byte {
	return appendUvarints(dst, uint64(c.queued), uint64(c.refusingSince), uint64(c.refusingBytes))
}

func readCharge(r *fields.Reader) charge {
	return charge{queued: int64(r.Uvarint()), refusingSince: int64(r.Uvarint()), refusingBytes: int64(r.Uvarint())}
}
