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

// This file is the sending half of a link. A message of a leaf queue goes through three stages, each of which is replicated:
//
//	waiting    The message is in the queue, and has no position yet.
//	in flight  The message is a delivery in the window, and has its position for good. Each connection sends all such messages in order.
//	settled    The far end has committed the message and has acknowledged its position, so the message is released.
//
// A server that crashes or a link that fails leaves each message in its stage. So no message is lost, and none crosses under two positions.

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
// next new message gets the number 51 again, which the far end would skip. But a restore, like a restart or a rescue, ends the epochs of all
// gateways. The new message therefore gets another run, for which the far end has no mark yet. A delivery from the backup keeps its old run,
// so the far end still recognizes it.
func (q *leafQueue) position(d *Delivery) marks.Position {
	return marks.Position{Run: codec.Hash(q.salt, uint64(d.Run)), Number: d.Number}
}

// runOf returns the run of the deliveries that are made while a gateway has the queue. No two sequences of operations share an epoch.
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
	sent := hasItsTurn && q.trySend(m, inOrder) || q.mayOvertake(&m) && q.trySend(m, overtaking)
	if !sent {
		q.push(m)
		q.enforceLength()
	}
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

	waiting, keys := q.queue.KeyCounts(), q.table.held.Keys(m.Seq)
	topicOrPublisherWaits := waiting[keys[0]] > 0 || waiting[keys[1]] > 0
	// A message whose publisher is not known any more may be from the same publisher. A value that is only sent again is not urgent.
	return !topicOrPublisherWaits && waiting[held.FormerPublisher] == 0 && !m.Initial
}

// The values for the second argument of trySend.
const (
	inOrder    = false
	overtaking = true
)

// trySend puts a message that is not in the queue into the window, and reports false if the message has to wait or is gone.
func (q *leafQueue) trySend(m Queued, overtakes bool) bool {
	t := q.table
	size, stored := t.stream.Size(m.Seq)
	number := q.window.NextNumber()
	if !stored || number == 0 || q.waitsForStream(&m) {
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

	// The deliveries of earlier connections go first, because the far end takes the numbers of a run only in ascending order.
	for earlier := q.window.Unoffered(); len(earlier) > 0; earlier = earlier[1:] {
		if d := &earlier[0]; !d.Received && !q.window.Admits(d.QoS) || q.isForAwaitedStream(&d.Queued) {
			return
		}
		q.window.OfferNext()
	}

	for q.queue.Len() > 0 {
		d := Delivery{Queued: q.queue.Front()}
		if !q.window.Admits(d.QoS) || q.waitsForStream(&d.Queued) {
			return
		}
		if d.Number = q.window.NextNumber(); d.Number == 0 {
			return
		}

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
	d.Run, d.Identifier = q.run, 0
	d.Size += LeafDeliveryOverhead

	// While a stream is slow, far more than a window may overtake the queue. Those deliveries are offered later, as the window has room.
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
		q.bestEffort = min(q.bestEffort, uint64(len(q.window.Deliveries())))
		q.resendValues() // values are queued in portions, each when the queue has run empty
	}
}

// CrossingOf returns what accompanies a delivery of the leaf queue s over the link. to is the subject of the delivery's message.
func (t *Table) CrossingOf(s *Session, d *Delivery, to []byte) Crossing {
	c := Crossing{Publisher: uint32(t.held.Keys(d.Seq)[1]), Passage: Passage(d.Passage)}
	c.At = s.leaf.position(d)
	if d.Seq <= s.leaf.lateThrough {
		c.Passage |= Late
	}
	if d.Retain && len(to) > 0 {
		c.addVersion(d.Seq, t.retained.Latest(to))
	}
	return c
}

// addVersion completes the crossing of the retained message with a sequence. latest is the value or removal that its topic has now, or nil.
func (c *Crossing) addVersion(seq uint64, latest *retained.Value) {
	arrivedReplaced := c.Passage&Replaced != 0
	switch {
	case arrivedReplaced && (latest == nil || latest.Seq < seq):
		// The value that has replaced this message at an earlier system has not arrived yet, so the value here is older than the message.
		// Given the version of that value, the far end would deliver its own old value again after the message.
		c.Version = Version{Stamp: retained.StampMax}
	case latest != nil:
		c.Version = latest.Version
	}

	if isLatest := latest != nil && latest.Seq == seq; isLatest {
		c.Passage &^= Late // a clean session gets no messages from an outage, but has to end on the present value
	} else {
		c.Passage |= Replaced
	}
}

// HasThrough reports whether a leaf queue has a message up to a sequence that the far end has not acknowledged.
func (s *Session) HasThrough(seq uint64) bool {
	oldestWaits := s.queue.Len() > 0 && s.queue.Front().Seq <= seq
	return oldestWaits || slices.ContainsFunc(s.window.Deliveries(), func(d Delivery) bool { return d.Seq <= seq })
}
