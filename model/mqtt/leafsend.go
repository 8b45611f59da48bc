package mqtt

import (
	"slices"

	"weir/model/cost"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/window"
	"weir/spec/assert"
)

// This file sends the messages of a leaf queue, which keeps MQTT messages for the system at the far end of a leaf
// connection (a link).
//
// A message may have to be sent many times, because links and servers fail. The far end recognizes a repetition by the
// message's position, so a message must never be sent under two positions. That is why the position is replicated
// before the message is first sent. A message goes through three stages:
//
//	waiting    It is in session.queue, and has no position yet.
//	in flight  It is a Delivery in session.window, and has its position for good.
//	settled    The far end has committed it and has acknowledged its position, so it is deleted.
//
// For example, a queue has the messages a to e, and its window has room for three. advance makes a, b and c the
// deliveries 1, 2 and 3. The far end acknowledges 2, which deletes a and b, and makes d and e the deliveries 4 and 5.
// If the link now fails, the next link begins with 3, 4 and 5, under the same numbers.
//
// The table does no I/O. It only marks a delivery as offered, and the server with the link (the gateway) sends whatever
// is offered.

const (
	// LeafWindowBytesMin is the size with which the window of each connection begins. It takes half a second at 256
	// kbit/s.
	LeafWindowBytesMin = 16 << 10
	// LeafWindowBytesMax is the size to which a gateway may raise a window.
	LeafWindowBytesMax = 1 << 20
	// LeafDeliveryOverhead stands for the subject and the framing of a message in the window.
	LeafDeliveryOverhead = 64
	// leafWindowDeliveries is the number of deliveries that fill the largest window, however small they are.
	leafWindowDeliveries = LeafWindowBytesMax / LeafDeliveryOverhead
)

// position returns the position under which a delivery crosses, each time that it is sent. A position is the delivery's
// number, and a run that says which sequence of numbers is meant.
//
// Numbers alone would not do. Suppose that this system has sent 1 to 90, and is then restored from a backup that ends
// at 50. Its next new message gets the number 51 again, and the far end would skip that as a repetition.
//
// So the run is derived from the gateway's epoch (Batch.Epoch), and after a restore every gateway has a new epoch. The
// new 51 is then in a run of which the far end has seen nothing. A delivery that was in the backup keeps its old run,
// so the far end still recognizes it.
func (q *leafQueue) position(d *Delivery) marks.Position {
	return marks.Position{Run: codec.Hash(q.positionSalt, uint64(d.Run)), Number: d.Number}
}

// runOf returns the Delivery.Run of the deliveries that are made while a gateway has the queue: a hash of its epoch,
// cut to window.RunBits.
func runOf(g *Gateway) uint32 { return uint32(codec.Hash(g.Epoch)) >> (32 - window.RunBits) }

// enqueue adds a stored message to the queue. If the message need not wait, it goes into the window at once.
func (q *leafQueue) enqueue(m Queued) {
	t := q.session.table
	// The meter counts the work of a log entry.
	t.meter.Work += cost.Examine
	t.meter.Steps++
	q.session.markChanged()
	m.QoS = 1 // each delivery waits for an acknowledgement; the far end finds the publisher's QoS in the header

	// A message goes into the window if nothing is before it and there is room, or else if it may overtake what waits.
	if q.hasItsTurn(&m) && q.trySend(m, inOrder) {
		return
	}
	if q.mayOvertake(&m) && q.trySend(m, overtaking) {
		return
	}
	q.session.push(m)
	q.enforceLength()
}

// hasItsTurn reports whether a new message can be sent at once, because none waits before it and the window has room.
func (q *leafQueue) hasItsTurn(m *Queued) bool {
	s := &q.session
	return s.Connected() && !s.Behind() && s.window.Admits(m.QoS)
}

// mayOvertake reports whether a new message may go before the messages that wait. MQTT promises an order only for one
// publisher and for one topic, so an alarm need not wait for a day's readings of other devices.
func (q *leafQueue) mayOvertake(m *Queued) bool {
	if !q.session.Connected() || q.session.queue.Len() == 0 || !q.kind.allowsOvertaking() {
		return false
	}
	// Overtaking messages get half a window of their own. So they neither wait for room, nor starve the queue.
	if load := q.session.window.Load(); !q.hasRoomToOvertake(load.BytesMax / 2) {
		return false
	}
	if isResent(m) {
		return false // a value that is only sent again is not urgent
	}

	waiting := q.session.queue.KeyCounts()
	topic, publisher := q.orderKeys(m.Seq)
	return waiting[topic] == 0 && waiting[publisher] == 0 && !q.hasUnknownPublisher()
}

// hasUnknownPublisher reports whether a message waits whose publisher is not known any more. It might be from any
// publisher, so no message may overtake it.
func (q *leafQueue) hasUnknownPublisher() bool {
	return q.session.queue.KeyCounts()[held.FormerPublisher] > 0
}

// noNumber is what window.NextNumber returns if no new delivery can be made yet. A number implies an MQTT packet id,
// and an older delivery may still be using that id.
const noNumber = 0

// The values for the second argument of trySend.
const (
	inOrder    = false
	overtaking = true
)

// trySend makes a message a delivery without taking it from the front of the queue. It reports false, and changes
// nothing, if the message has to wait or is gone. The caller has checked that the window has room. After a success, the
// caller must not leave the message in the queue as well.
func (q *leafQueue) trySend(m Queued, overtakes bool) bool {
	t := q.session.table
	size, stored := t.stream.Size(m.Seq)
	number := q.session.window.NextNumber()
	if !stored || number == noNumber || q.waitsForStream(&m) {
		return false
	}

	m.Expires = t.held.Hold(m.Seq).Expires()
	q.addDelivery(&Delivery{Queued: m, Number: number, Overtakes: overtakes, Size: uint32(size)})
	return true
}

// advance fills the window of a connected queue.
func (q *leafQueue) advance() {
	if !q.session.Connected() {
		return
	}
	// The far end takes numbers only in ascending order, so no new delivery is made while an older one has yet to be
	// sent.
	if allOffered := q.offerEarlierDeliveries(); allOffered {
		q.deliverWaiting()
	}
}

// offerEarlierDeliveries offers the deliveries that this link has not sent yet, and reports whether it has offered them
// all. They were made for an earlier link, or have overtaken the queue while the window was full.
func (q *leafQueue) offerEarlierDeliveries() (allOffered bool) {
	w := &q.session.window
	for earlier := w.Unoffered(); len(earlier) > 0; earlier = earlier[1:] {
		d := &earlier[0]
		lacksRoom := !d.Received && !w.Admits(d.QoS)
		if lacksRoom || q.isForMissingStream(&d.Queued) {
			return false
		}
		w.OfferNext()
	}
	return true
}

// deliverWaiting moves messages from the front of the queue into the window, until one of them has to wait.
func (q *leafQueue) deliverWaiting() {
	s := &q.session
	for s.queue.Len() > 0 {
		d := Delivery{Queued: s.queue.Front()}
		if !s.window.Admits(d.QoS) || q.waitsForStream(&d.Queued) {
			return
		}
		d.Number = s.window.NextNumber()
		if d.Number == noNumber {
			return
		}

		d.Expires = s.pop().Expires
		if deliverable := s.measure(&d); deliverable {
			q.addDelivery(&d)
			continue
		}
		// The message has expired or is gone. One command may skip only so many of those, and a timer continues with
		// the rest.
		if mayGoOn := s.skip(d.Seq); !mayGoOn {
			return
		}
	}
}

// waitsForStream reports whether a message must not get a position yet, because the stream for it at the far end is
// missing or far behind.
func (q *leafQueue) waitsForStream(m *Queued) bool {
	return q.isForMissingStream(m) || q.isForSlowStream(m)
}

// addDelivery fixes the position of a message, and puts it into the window.
func (q *leafQueue) addDelivery(d *Delivery) {
	assert.True(q.session.Connected(), "only a connected leaf queue gives a message its position", q.session.serial)
	d.Run = q.currentRun
	d.Identifier = 0 // the encoding of a delivery has the run in the place of a subscription identifier
	d.Size += LeafDeliveryOverhead

	// While a stream is slow (leafoverflow.go), far more than a window may overtake the queue. advance offers the
	// excess when there is room.
	offerNow := !q.slowStreams.any() || q.session.window.Admits(d.QoS)
	q.session.window.Add(d, offerNow)
}

// acknowledgeThrough applies an AckLeaf. The far end has committed all deliveries up to a number, so they are never
// sent again.
func (q *leafQueue) acknowledgeThrough(ack *LeafArgs) {
	q.session.markChanged()
	settled := q.session.window.EndThrough(ack.AckedThrough)
	for i := range settled {
		if d := &settled[i]; d.Retain {
			q.resend.lastAcked = q.position(d)
		}
	}
	// A message that the permissions of the link forbid is settled too, or it would stop the link for ever. That is a
	// loss.
	for range min(ack.ForbiddenCount, uint64(len(settled))) {
		q.session.noteDrop(NotPermitted)
	}

	windowBytes := min(max(ack.WindowBytes, LeafWindowBytesMin), LeafWindowBytesMax)
	q.session.window.Resize(leafWindowDeliveries, windowBytes)
	q.advance()
	if q.session.queue.Len() == 0 {
		q.handleNothingWaiting()
	}
}

// handleNothingWaiting is called when an ack leaves no message waiting for the window.
func (q *leafQueue) handleNothingWaiting() {
	q.session.queue.Shrink()
	// Only the deliveries are left, so no more messages than those can be best-effort.
	q.bestEffortCount = min(q.bestEffortCount, uint64(len(q.session.window.Deliveries())))
	q.resendRetained() // values are queued in portions, each when the queue has run empty
}

// EnvelopeOf returns what accompanies a delivery of the leaf queue s over the link. subject is that of the delivery's
// message.
func (t *Table) EnvelopeOf(s *Session, d *Delivery, subject []byte) LinkEnvelope {
	_, publisher := s.leaf.orderKeys(d.Seq)
	envelope := LinkEnvelope{Publisher: uint32(publisher), Flags: EnvelopeFlags(d.EnvelopeFlags)}
	envelope.At = s.leaf.position(d)
	if d.Seq <= s.leaf.delayedThroughSeq {
		envelope.Flags |= DelayedByOutage
	}
	if d.Retain && len(subject) > 0 {
		envelope.addVersion(d.Seq, t.retained.Latest(subject))
	}
	return envelope
}

// HasUnackedThrough reports whether a leaf queue still has a message that was stored at or before seq, and that the far
// end has not acknowledged. Of the messages that wait, it looks only at the first.
func (s *Session) HasUnackedThrough(seq uint64) bool {
	firstWaits := s.queue.Len() > 0 && s.queue.Front().Seq <= seq
	return firstWaits || slices.ContainsFunc(s.window.Deliveries(), func(d Delivery) bool { return d.Seq <= seq })
}
