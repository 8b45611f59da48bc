package mqtt

import (
	"weir/model/cost"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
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
//	settled    The far end has committed it and has acknowledged its position, so it is deleted (leafack.go).
//
// For example, a queue has the messages a to e, and its window has room for three. advance makes a, b and c the
// deliveries 1, 2 and 3. The far end acknowledges 2, which deletes a and b, and makes d and e the deliveries 4 and 5.
// If the link now fails, the next link begins with 3, 4 and 5, under the same numbers.
//
// Messages normally enter the window in order. There are two exceptions:
//
//   - A message is held back while the stream for it at the far end is missing or slow.
//   - A message may overtake the waiting messages if none of them has its topic or its publisher.
//
// This code does no I/O. It only marks a delivery as offered, and the server with the link (the gateway) sends whatever
// is offered. A delivery that was made for an earlier link, or that has overtaken a full window, is not offered until
// there is room.

const (
	// LeafWindowBytesMin is the size with which the window of each connection begins. A link of 256 kbit/s carries that
	// much in half a second.
	LeafWindowBytesMin = 16 << 10
	// LeafWindowBytesMax is the size to which a gateway may raise a window.
	LeafWindowBytesMax = 1 << 20
	// LeafDeliveryOverhead is added to the size of each delivery, to allow for its subject and its framing.
	LeafDeliveryOverhead = 64
	// leafWindowDeliveries is the number of deliveries that fill the largest window, however small they are.
	leafWindowDeliveries = LeafWindowBytesMax / LeafDeliveryOverhead
)

// position returns the position under which a delivery crosses, each time that it is sent. A position has two parts:
// the number of the delivery, and a run, which identifies one series of such numbers.
//
// Numbers alone would not do. Suppose that this system has sent 1 to 90, and is then restored from a backup that ends
// at 50. Its next new message gets the number 51 again, and the far end would skip that as a repetition.
//
// So the run is derived from the gateway's epoch, a number that is new for every gateway after a restore. The new 51 is
// then in a run of which the far end has seen nothing. A delivery that was in the backup keeps its old run, so the far
// end still recognizes it. positionSalt keeps the runs of different queues apart.
func (q *leafQueue) position(d *Delivery) marks.Position {
	return marks.Position{Run: codec.Hash(q.positionSalt, uint64(d.Run)), Number: d.Number}
}

// runOf returns the Delivery.Run of the deliveries that are made while a gateway has the queue: a hash of its epoch,
// cut to window.RunBits.
func runOf(g *Gateway) uint32 { return uint32(codec.Hash(g.Epoch)) >> (32 - window.RunBits) }

// enqueue adds a stored message to the queue. If the message need not wait, it goes into the window at once.
func (q *leafQueue) enqueue(m Queued) {
	t := q.session.table
	t.meter.Work += cost.Examine // the meter limits how much one log entry may do
	t.meter.Steps++
	q.session.markChanged()

	// The window is that of an MQTT session, which keeps a delivery until its acknowledgement only from QoS 1 on. The
	// far end finds the publisher's own QoS in the message's header.
	m.QoS = 1

	if q.hasItsTurn(&m) && q.tryAddToWindow(m, inOrder) {
		return
	}
	if q.mayOvertake(&m) && q.tryAddToWindow(m, overtaking) {
		return
	}
	q.noteNewWaiting(&m)
	q.session.push(m)
	q.enforceLength()
}

// hasItsTurn reports whether a new message can enter the window at once, because no message is waiting, all deliveries
// have been offered, and the window has room.
func (q *leafQueue) hasItsTurn(m *Queued) bool {
	s := &q.session
	return s.Connected() && !s.Behind() && s.window.Admits(m.QoS)
}

// noNumber is what window.NextNumber returns if no new delivery can be made yet. As in any MQTT session, each number
// maps to a 16-bit packet id, and an older delivery may still be using that id.
const noNumber = 0

// The values for the second argument of tryAddToWindow.
const (
	inOrder    = false
	overtaking = true
)

// tryAddToWindow makes a message a delivery, and reports whether it has. It changes nothing if the message has to wait
// or is no longer stored. The caller checks for room beforehand, and must not leave an added message in the queue.
func (q *leafQueue) tryAddToWindow(m Queued, overtakes bool) bool {
	return !q.isForSlowStream(&m) && q.tryAddEvenIfSlow(m, overtakes)
}

// tryAddEvenIfSlow is tryAddToWindow for a message that does not wait for a slow stream.
func (q *leafQueue) tryAddEvenIfSlow(m Queued, overtakes bool) bool {
	t := q.session.table
	size, stored := t.stream.Size(m.Seq)
	number := q.session.window.NextNumber()
	if !stored || number == noNumber || q.isForMissingStream(&m) {
		return false
	}

	held := t.held.Hold(m.Seq) // the delivery takes a reference, which keeps the message stored
	m.Expires = held.Expires()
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
		hasPayload := !d.Received // after an MQTT PUBREC, a window keeps only the packet id
		lacksRoom := hasPayload && !w.Admits(d.QoS)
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
		if deliverable := s.measure(&d); deliverable { // measure also sets d.Size
			q.addDelivery(&d)
			continue
		}
		// The message has expired or is gone. One log entry may skip only a limited number of such messages, and
		// a timer continues with the rest.
		if mayGoOn := s.skip(d.Seq); !mayGoOn {
			return
		}
	}
}

// waitsForStream reports whether a message must not get a position yet, because the stream for it at the far end is
// missing or slow.
func (q *leafQueue) waitsForStream(m *Queued) bool {
	return q.isForMissingStream(m) || q.isForSlowStream(m)
}

// addDelivery fixes the position of a message, and puts it into the window.
func (q *leafQueue) addDelivery(d *Delivery) {
	assert.True(q.session.Connected(), "only a connected leaf queue gives a message its position", q.session.serial)
	d.Run = q.currentRun
	d.Identifier = 0 // a link has no MQTT subscription identifiers, and checkpoints store Run in their place
	d.Size += LeafDeliveryOverhead

	// While a stream at the far end is slow, many windows' worth of messages may overtake the queue. They all get their
	// positions now, and advance offers the excess when there is room.
	isExcess := q.slowStreams.any() && !q.session.window.Admits(d.QoS)
	q.session.window.Add(d, !isExcess)
}
