package mqtt

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/window"
)

// A message first waits in the queue of a session. While the session has a connection with room in its window, the message becomes a
// Delivery, in the same command that made that possible.

const (
	// WindowBytesMax is the size of the unacknowledged deliveries from which a session gets no further one, unless its Login has another.
	WindowBytesMax = window.DefaultBytes
	// WindowBytesCeiling is the most that a Login may ask for. Sums of sizes then fit into 32 bits.
	WindowBytesCeiling = 1 << 30
)

// Delivery is a message in flight.
type Delivery = window.Delivery

// PacketID returns the packet id of the delivery with a number.
func PacketID(number uint64) uint16 { return window.PacketID(number) }

// Offered returns the deliveries for the current connection whose numbers are above a given one. The caller must not modify them.
func (s *Session) Offered(after uint64) []Delivery { return s.window.Offered(after) }

// Redelivered reports whether an earlier connection may have been sent a delivery.
func (s *Session) Redelivered(d *Delivery) bool { return s.window.Redelivered(d) }

// Behind reports whether messages wait for room in the window.
func (s *Session) Behind() bool {
	source, _ := s.nextSource()
	return source != nil || len(s.window.Unoffered()) > 0
}

// LimitedByBytes reports whether messages wait because of the size of the unacknowledged deliveries, and not because of their number.
func (s *Session) LimitedByBytes() bool {
	load := s.window.Load()
	return load.Bytes >= load.BytesMax && load.Unacked > 0 && load.Unacked < load.UnackedMax && s.Behind()
}

// LimitedByCount reports whether messages wait because of the number of the unacknowledged deliveries.
func (s *Session) LimitedByCount() bool {
	load := s.window.Load()
	return load.Unacked > 0 && load.Unacked >= load.UnackedMax && s.Behind()
}

// enqueue queues a message for the subscription. At a bound the oldest message that is not in flight gives way.
func (sub *Subscription) enqueue(m Queued) {
	s := sub.session
	t := s.table
	m.QoS = min(m.QoS, sub.Options.QoS)
	m.Identifier = sub.Options.Identifier
	t.meter.Work += cost.Examine
	t.meter.Steps++
	t.admission.noteRecovery(&s.mailbox)
	if m.QoS == 0 && s.gateway == nil || s.overtake(m) {
		return
	}
	if reason := t.admission.misses(&s.mailbox, &m); reason != "" {
		s.noteDrop(reason)
		return
	}
	s.push(m)
	s.advance()
	s.enforceBounds()
}

// advance offers a connection as much as its window admits: first what is in flight from earlier connections, then the queue.
func (s *Session) advance() {
	if s.gateway == nil {
		return
	}
	for earlier := s.window.Unoffered(); len(earlier) > 0; earlier = earlier[1:] {
		if d := &earlier[0]; !d.Received && !s.window.Admits(d.QoS) {
			return
		}
		s.window.OfferNext()
	}

	for {
		d := s.takeNext()
		if d.Number == 0 {
			return
		}
		if s.measure(&d) {
			s.window.Add(&d, true)
		} else if !s.skip(d.Seq) {
			return
		}
	}
}

// takeNext dequeues the oldest message for the session, and returns it with its number. That is 0 if there is none that the window admits.
func (s *Session) takeNext() (d Delivery) {
	source, member := s.nextSource()
	if source == nil {
		return d
	}

	d.Queued = source.queue.Front()
	if member != nil {
		d.Queued = member.adapt(d.Queued)
	}
	if s.window.Admits(d.QoS) {
		d.Number = s.window.NextNumber()
	}
	if d.Number != 0 {
		d.Expires = source.pop().Expires
	}
	return d
}

// measure sets the Size of a message that has left a queue, and reports false if the message is gone or has expired.
func (s *Session) measure(d *Delivery) bool {
	t := s.table
	size, stored := t.stream.Size(d.Seq)
	t.meter.Work += cost.Visit
	d.Size = uint32(size)
	return stored && !d.Expired(t.stream.Now())
}

// skip releases a message that has left a queue and cannot be delivered. It reports false if a Tick has to go on with the queue.
func (s *Session) skip(seq uint64) bool {
	t := s.table
	t.held.Release(seq)
	if t.meter.Spent() {
		s.advanceAt = t.stream.Now()
		s.schedule()
		return false
	}
	return true
}

// acknowledge applies an Ack, Received, Complete, Discard or Decline. One that does not fit the state of its delivery changes nothing.
func (s *Session) acknowledge(kind OpKind, id uint16) Outcome {
	deliveries := s.window.Deliveries()
	at, found := s.window.Find(id)
	found = found && !deliveries[at].Withheld // this connection has not got it
	if !found || kind == Received && deliveries[at].QoS != 2 {
		if kind == Received {
			return NotFound
		}
		return Done
	}
	s.markChanged()
	switch d := &deliveries[at]; {
	case kind == Received && !d.Received:
		s.window.Receive(at)
	case kind == Ack && d.QoS == 1, kind == Complete && d.Received, kind == Discard && !d.Received:
		s.window.End(at)
	case kind == Decline && !d.Received:
		s.passOn(d.Queued)
		s.window.End(at)
	}
	s.advance()
	return Done
}

// withdrawOffers keeps the deliveries of a connection that has ended for the next one.
func (s *Session) withdrawOffers() {
	s.window.Disconnect()
	s.queue.Shrink()
	s.advanceAt = 0
}

// emptyFlight gives up the deliveries of a session that is ending and has left its routes. Those of shared subscriptions go to other members,
// unless the client may have got them at QoS 2.
func (s *Session) emptyFlight() {
	s.window.EndWhere(func(d Delivery) bool {
		if d.QoS == 1 {
			s.table.handOver(d.Queued)
		}
		return true
	})
}
