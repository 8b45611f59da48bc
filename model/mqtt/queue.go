package mqtt

import (
	"cmp"
	"slices"

	"weir/model/cost"
)

// A message first waits in the queue of a session. While the session has a connection with room in its window, the message becomes a
// Delivery, in the same command that made that possible. The leader sends only what is offered here, so all that a client has seen is
// recorded, with its packet id.

// Bounds on what waits for sessions.
const (
	// QueuedMax bounds the queues of an account together. Beyond it, a queue with more than an equal share does not grow.
	QueuedMax = 8 << 20
	// WindowBytesMax is the size of the unacknowledged deliveries from which a session gets no further one.
	WindowBytesMax = 2 << 20
	// unconfirmedMax bounds the deliveries at QoS 0 that the gateway has not confirmed yet.
	unconfirmedMax = 1024
)

// packetIDs is the number of packet ids: 0 is none.
const packetIDs = 1<<16 - 1

// Queued is a stored message on its way to a session.
type Queued struct {
	// Seq is its sequence in the stream.
	Seq uint64
	// Expires is the end of its lifetime in Unix nanoseconds, or 0.
	Expires int64
	// Identifier is that of the subscription, or 0.
	Identifier uint32
	// shared is the number of the shared subscription for which it is queued, or 0. round is 0 until a member has declined it; see passOn.
	shared uint32
	round  uint8
	// QoS and Retain are the flags with which it is delivered.
	QoS    uint8
	Retain bool
}

// Delivery is a message in flight.
type Delivery struct {
	Queued
	// Number counts the deliveries of the session, from 1.
	Number uint64
	// Received is set once the client has sent PUBREC. The message is then gone, and only its packet id is in use.
	Received bool
	size     uint32
}

// PacketID returns the packet id of the delivery with a number.
func PacketID(number uint64) uint16 { return uint16((number-1)%packetIDs + 1) }

// outbox holds the messages for one session.
type outbox struct {
	queue    []Queued
	queueMax uint32
	// dequeued counts the messages that have left the queue. missingRuns is used while a checkpoint is read.
	dequeued, missingRuns uint64
	// advanceAt is when a Tick goes on skipping messages that have expired or are gone, or 0.
	advanceAt int64
	// flight is ordered by numbers, which are less than packetIDs apart. Its first offered elements are for the current connection.
	flight  []Delivery
	offered int
	// lastNumber is that of the newest delivery. Those up to resumedAt were made for an earlier connection.
	lastNumber, resumedAt uint64
	window                uint16
	// unacked counts the offered deliveries at QoS 1 and 2, and offeredBytes the size of all that are offered.
	unacked, offeredBytes int
}

// Offered returns the deliveries for the current connection whose numbers are above a given one. The caller must not modify them.
func (o *outbox) Offered(after uint64) []Delivery {
	at, _ := o.find(after + 1)
	return o.flight[min(at, o.offered):o.offered]
}

// Redelivered reports whether an earlier connection may have been sent a delivery.
func (o *outbox) Redelivered(d *Delivery) bool { return d.Number <= o.resumedAt }

// Behind reports whether messages wait for room in the window.
func (o *outbox) Behind() bool { return len(o.queue) > 0 || o.offered < len(o.flight) }

func (o *outbox) find(number uint64) (at int, found bool) {
	return slices.BinarySearchFunc(o.flight, number, func(d Delivery, number uint64) int { return cmp.Compare(d.Number, number) })
}

// admits reports whether the window has room for a delivery.
func (o *outbox) admits(qos uint8) bool {
	if o.offeredBytes >= WindowBytesMax {
		return false
	}
	if qos == 0 {
		return o.offered-o.unacked < unconfirmedMax
	}
	return o.unacked < int(o.window)
}

// count adds a delivery to those that are offered (sign 1), or takes it from them (-1).
func (o *outbox) count(d *Delivery, sign int) {
	o.offered += sign
	o.offeredBytes += sign * int(d.size)
	if d.QoS > 0 {
		o.unacked += sign
	}
}

// enqueue queues a message for a subscription. At a bound the oldest message that is not in flight gives way.
func (t *Table) enqueue(sub *Subscription, m Queued) {
	s := sub.session
	m.QoS = min(m.QoS, sub.Options.QoS)
	m.Identifier = sub.Options.Identifier
	t.work += cost.Examine
	t.steps++
	if m.QoS == 0 && s.gateway == nil {
		return
	}
	t.touch(s)
	t.hold(m.Seq)
	s.queue = append(s.queue, m)
	s.parts += m.hash()
	t.queued++
	t.noteRun(s, s.dequeued+uint64(len(s.queue))-t.run)
	t.advance(s)
	crowded := t.queued > t.queuedMax && len(s.queue) > max(t.queuedMax/len(t.byClientID), 1)
	if crowded || len(s.queue) > int(s.queueMax) {
		oldest := t.dequeue(s)
		t.release(oldest.Seq)
		if !oldest.expired(t.stream.Now()) {
			s.dropped++
		}
		t.advance(s) // the next one may have another QoS
	}
}

func (m *Queued) expired(now int64) bool { return m.Expires != 0 && m.Expires <= now }

// dequeue takes the oldest message from the queue of a session. The caller becomes its holder.
func (t *Table) dequeue(s *Session) Queued {
	t.noteRun(s, s.dequeued)
	s.dequeued++
	m := s.queue[0]
	s.queue = removeAt(s.queue, 0)
	s.parts -= m.hash()
	t.queued--
	return m
}

// advance offers a connection as much as its window admits: first what is in flight from earlier connections, then the queue.
func (t *Table) advance(s *Session) {
	if s.gateway == nil {
		return
	}
	for s.offered < len(s.flight) {
		d := &s.flight[s.offered]
		if !d.Received && !s.admits(d.QoS) {
			return
		}
		s.count(d, 1)
	}
	for len(s.queue) > 0 && s.admits(s.queue[0].QoS) {
		if len(s.flight) > 0 && s.lastNumber+1-s.flight[0].Number >= packetIDs {
			return // the next packet id is still in use
		}
		m := t.dequeue(s)
		size, stored := t.stream.Size(m.Seq)
		t.work += cost.Visit
		if !stored || m.expired(t.stream.Now()) {
			t.release(m.Seq)
			if t.spent() {
				s.advanceAt = t.stream.Now()
				t.schedule(s)
				return
			}
			continue
		}
		s.lastNumber++
		d := Delivery{Queued: m, Number: s.lastNumber, size: uint32(size)}
		s.flight = append(s.flight, d)
		s.parts += d.hash()
		s.count(&d, 1)
	}
}

// acknowledge applies an Ack, Received, Complete, Discard or Decline. One that does not fit the state of its delivery changes nothing.
func (t *Table) acknowledge(s *Session, kind OpKind, id uint16) Outcome {
	at, found := 0, false
	if len(s.flight) > 0 && id != 0 {
		first := s.flight[0].Number
		at, found = s.find(first + (packetIDs+uint64(id)-uint64(PacketID(first)))%packetIDs)
	}
	if !found || kind == Received && s.flight[at].QoS != 2 {
		if kind == Received {
			return NotFound
		}
		return Done
	}
	t.touch(s)
	switch d := &s.flight[at]; {
	case kind == Received && !d.Received:
		t.receive(s, at)
	case kind == Ack && d.QoS == 1, kind == Complete && d.Received, kind == Discard && !d.Received:
		t.endDelivery(s, at)
	case kind == Decline && !d.Received:
		t.passOn(s, d.Queued)
		t.endDelivery(s, at)
	}
	t.advance(s)
	return Done
}

// receive records a PUBREC.
func (t *Table) receive(s *Session, at int) {
	d := &s.flight[at]
	if at < s.offered {
		s.offeredBytes -= int(d.size)
	}
	t.release(d.Seq)
	s.parts -= d.hash()
	*d = Delivery{Queued: Queued{QoS: 2}, Number: d.Number, Received: true}
	s.parts += d.hash()
}

// endDelivery removes a delivery.
func (t *Table) endDelivery(s *Session, at int) {
	d := &s.flight[at]
	if at < s.offered {
		s.count(d, -1)
	}
	t.forget(s, d)
	s.flight = removeAt(s.flight, at)
}

// forget gives up the message of a delivery that the caller removes.
func (t *Table) forget(s *Session, d *Delivery) {
	s.parts -= d.hash()
	if !d.Received {
		t.release(d.Seq)
	}
}

// withdrawOffers keeps the deliveries of a connection that has ended for the next one. Those at QoS 0 may have arrived, and so end here.
func (t *Table) withdrawOffers(s *Session) {
	kept := s.flight[:0]
	for _, d := range s.flight {
		if d.QoS > 0 {
			kept = append(kept, d)
		} else {
			t.forget(s, &d)
		}
	}
	s.flight = kept
	s.offered = 0
	s.unacked = 0
	s.offeredBytes = 0
	s.advanceAt = 0
}

// emptyFlight gives up the deliveries of a session that is ending and has left its routes. Those of shared subscriptions go to other members,
// unless the client may have got them at QoS 2.
func (t *Table) emptyFlight(s *Session) {
	for i := range s.flight {
		d := &s.flight[i]
		if d.QoS == 1 {
			t.handOver(d.Queued)
		}
		t.forget(s, d)
	}
	s.flight = nil
}

// drain gives up the queue of a session that has ended, until the command is spent.
func (t *Table) drain(s *Session) {
	for len(s.queue) > 0 && !t.spent() {
		m := t.dequeue(s)
		t.handOver(m)
		t.release(m.Seq)
	}
}
