package mqtt

import (
	"slices"

	"weir/model/cost"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/retained"
	"weir/model/mqtt/internal/window"
	"weir/spec/assert"
)

// This file is the sending half of a link; leafqueue.go explains the whole. The system at the far end recognizes a repeated message by its
// position, so a message must never be sent under two positions. It goes through three stages, each of which is replicated:
//
//	waiting    The message is in the queue, and has no position yet.
//	in flight  The message is a delivery in the window, and has its position for good. Each connection sends all such messages in order.
//	settled    The far end has committed the message and has acknowledged its position, so the message is released.
//
// A server that crashes or a link that fails leaves each durable message in its stage, so the next connection goes on from there.
//
// The table does no I/O. It offers a delivery when the connection's window has room for it, and the gateway, which is the server with the
// link, then sends what is offered (package window).

const (
	// LeafWindowBytesMin is the size with which the window of each connection begins. It takes half a second at 256 kbit/s.
	LeafWindowBytesMin = 16 << 10
	// LeafWindowBytesMax is the size to which a gateway may raise a window.
	LeafWindowBytesMax = 1 << 20
	// LeafDeliveryOverhead stands for the subject and the framing of a message in the window.
	LeafDeliveryOverhead = 64
	// leafWindowDeliveries is the number of deliveries that fill the largest window, however small they are.
	leafWindowDeliveries = LeafWindowBytesMax / LeafDeliveryOverhead
)

// position returns the position under which a delivery crosses, each time that it is sent. It consists of a run and the delivery's number.
//
// Numbers alone would not do. Suppose that this system has sent the numbers 1 to 90, and is then restored from a backup that ends at 50. Its
// next new message gets the number 51 again, which the far end would skip. But the run follows from the gateway's epoch, which names
// one sequence of its operations (Batch.Epoch), and a restore ends all epochs. The new message therefore gets another run, of which the far
// end has taken nothing yet. A delivery from the backup keeps its old run, so the far end still recognizes it.
func (q *leafQueue) position(d *Delivery) marks.Position {
	return marks.Position{Run: codec.Hash(q.salt, uint64(d.Run)), Number: d.Number}
}

// runOf returns the Delivery.Run of the deliveries that are made while a gateway has the queue: a hash of its epoch, cut to window.RunBits.
func runOf(g *Gateway) uint32 { return uint32(codec.Hash(g.Epoch)) >> (32 - window.RunBits) }

// enqueue adds a stored message to the queue. If the message need not wait, it goes into the window at once.
func (q *leafQueue) enqueue(m Queued) {
	t := q.table
	t.meter.Work += cost.Examine
	t.meter.Steps++
	q.touch()
	m.QoS = 1 // each delivery waits for an acknowledgement; the far end finds the publisher's QoS in the header

	// A message goes into the window if nothing is before it and there is room, or else if it may overtake what waits.
	hasItsTurn := q.Connected() && !q.Behind() && q.window.Admits(m.QoS)
	if hasItsTurn && q.trySend(m, inOrder) {
		return
	}
	if q.mayOvertake(&m) && q.trySend(m, overtaking) {
		return
	}
	q.push(m)
	q.enforceLength()
}

// mayOvertake reports whether a new message may go before the messages that wait. MQTT promises an order only for one publisher and for one
// topic, so an alarm need not wait for a day's readings of other devices.
func (q *leafQueue) mayOvertake(m *Queued) bool {
	if !q.Connected() || q.queue.Len() == 0 || !q.kind.allowsOvertaking() {
		return false
	}
	// Overtaking messages get half a window of their own. So they neither wait for room, nor starve the queue.
	if !q.hasRoomToOvertake(q.window.Load().BytesMax / 2) {
		return false
	}
	if isResent(m) {
		return false // a value that is only sent again is not urgent
	}

	waiting := q.queue.KeyCounts()
	topic, publisher := q.keysOf(m.Seq)
	return waiting[topic] == 0 && waiting[publisher] == 0 && !q.hasUnknownPublisher()
}

// hasUnknownPublisher reports whether a message waits whose publisher is not known any more. It might be from any publisher, so no message
// may overtake it.
func (q *leafQueue) hasUnknownPublisher() bool { return q.queue.KeyCounts()[held.FormerPublisher] > 0 }

// noNumber is what window.NextNumber returns while the packet id for the next delivery is still in use.
const noNumber = 0

// The values for the second argument of trySend.
const (
	inOrder    = false
	overtaking = true
)

// trySend makes a message a delivery, which gets a reference of its own to the stored message. It reports false, and changes nothing, if
// the message has to wait or is gone. The caller checks for room in the window, and sees to it that the message is not also left queued.
func (q *leafQueue) trySend(m Queued, overtakes bool) bool {
	t := q.table
	size, stored := t.stream.Size(m.Seq)
	number := q.window.NextNumber()
	if !stored || number == noNumber || q.waitsForStream(&m) {
		return false
	}

	m.Expires = t.held.Hold(m.Seq).Expires()
	q.addDelivery(&Delivery{Queued: m, Number: number, Overtakes: overtakes, Size: uint32(size)})
	return true
}

// advance fills the window of a connected queue.
func (q *leafQueue) advance() {
	if !q.Connected() {
		return
	}

	// The deliveries that this connection has not been offered go first, because the far end takes the numbers of a run only in ascending
	// order. They were made for an earlier connection, or have overtaken the queue while the window was full.
	for earlier := q.window.Unoffered(); len(earlier) > 0; earlier = earlier[1:] {
		d := &earlier[0]
		lacksRoom := !d.Received && !q.window.Admits(d.QoS)
		if lacksRoom || q.isForAwaitedStream(&d.Queued) {
			return
		}
		q.window.OfferNext()
	}

	for q.queue.Len() > 0 {
		d := Delivery{Queued: q.queue.Front()}
		if !q.window.Admits(d.QoS) || q.waitsForStream(&d.Queued) {
			return
		}
		if d.Number = q.window.NextNumber(); d.Number == noNumber {
			return
		}

		// A message that has expired or is gone gets skipped. If the command has used up its steps on that, a Tick goes on.
		d.Expires = q.pop().Expires
		if deliverable := q.measure(&d); deliverable {
			q.addDelivery(&d)
		} else if mayGoOn := q.skip(d.Seq); !mayGoOn {
			return
		}
	}
}

// waitsForStream reports whether a message must not get a position yet, because the stream for it at the far end is missing or far behind.
func (q *leafQueue) waitsForStream(m *Queued) bool {
	return q.isForAwaitedStream(m) || q.isForSlowStream(m)
}

// addDelivery fixes the position of a message, and puts it into the window.
func (q *leafQueue) addDelivery(d *Delivery) {
	assert.True(q.Connected(), "only a connected leaf queue gives a message its position", q.serial)
	d.Run = q.run
	d.Identifier = 0 // the encoding of a delivery has the run in the place of a subscription identifier
	d.Size += LeafDeliveryOverhead

	// While a stream is slow (leafoverflow.go), far more than a window may overtake the queue. advance offers the excess when there is room.
	offerNow := !q.slow.any() || q.window.Admits(d.QoS)
	q.window.Add(d, offerNow)
}

// acknowledgeThrough applies an AckLeaf. The far end has committed all deliveries up to a number, so they are never sent again.
func (q *leafQueue) acknowledgeThrough(ack *LeafArgs) {
	q.touch()
	settled := q.window.EndThrough(ack.Through)
	for i := range settled {
		if d := &settled[i]; d.Retain {
			q.sync.lastAcked = q.position(d)
		}
	}
	// A message that the permissions of the link forbid is settled too, or it would stop the link for ever. That is a loss.
	for range min(ack.Forbidden, uint64(len(settled))) {
		q.noteDrop(NotPermitted)
	}

	q.window.Resize(leafWindowDeliveries, min(max(ack.WindowBytes, LeafWindowBytesMin), LeafWindowBytesMax))
	q.advance()
	if q.queue.Len() == 0 {
		q.queue.Shrink()
		// Only the deliveries are left, so no more messages than those can be best-effort.
		q.bestEffort = min(q.bestEffort, uint64(len(q.window.Deliveries())))
		q.resendValues() // values are queued in portions, each when the queue has run empty
	}
}

// CrossingOf returns what accompanies a delivery of the leaf queue s over the link. subject is that of the delivery's message.
func (t *Table) CrossingOf(s *Session, d *Delivery, subject []byte) Crossing {
	_, publisher := s.leaf.keysOf(d.Seq)
	c := Crossing{Publisher: uint32(publisher), Passage: Passage(d.Passage)}
	c.At = s.leaf.position(d)
	if d.Seq <= s.leaf.lateThrough {
		c.Passage |= Late
	}
	if d.Retain && len(subject) > 0 {
		c.addVersion(d.Seq, t.retained.Latest(subject))
	}
	return c
}

// addVersion completes the crossing of the retained message that is stored at seq. It sets the version of the topic's present value, and
// marks the message as Replaced unless it is that value (leafversions.go). latest is the topic's present value or removal, or nil.
func (c *Crossing) addVersion(seq uint64, latest *retained.Value) {
	arrivedReplaced := c.Passage&Replaced != 0
	switch {
	case arrivedReplaced && (latest == nil || latest.Seq < seq):
		// The value that has replaced this message at an earlier system has not arrived yet, so the value here is older than the message.
		// With that old version, the far end would find its own value newer, and deliver it again after the message. The highest
		// version prevents that.
		c.Version = Version{Stamp: retained.StampMax}
	case latest != nil:
		c.Version = latest.Version
	}

	if isLatest := latest != nil && latest.Seq == seq; isLatest {
		c.Passage &^= Late // a clean session gets no messages from an outage, but it has to get the present value
	} else {
		c.Passage |= Replaced
	}
}

// HasThrough reports whether a delivery of a leaf queue, or the first of its waiting messages, has a sequence of seq or less.
func (s *Session) HasThrough(seq uint64) bool {
	firstWaits := s.queue.Len() > 0 && s.queue.Front().Seq <= seq
	return firstWaits || slices.ContainsFunc(s.window.Deliveries(), func(d Delivery) bool { return d.Seq <= seq })
}
