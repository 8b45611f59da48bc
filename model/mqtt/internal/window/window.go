// Package window holds the MQTT messages that are in flight to one receiver: they have left its queue, and have not been acknowledged.
//
// Each such message is a Delivery with a number, from which its packet id follows. A delivery is offered once the current connection has
// room for it, and the leader sends only what is offered. So all that a client has seen is recorded, with its packet id.
//
// Suppose that a client with a window of two has the deliveries 7 and 8, and reconnects with a window of one. Both deliveries stay, with
// their numbers, but only 7 is offered. When the client has acknowledged 7, it is offered 8, and only then a new message.
package window

import (
	"cmp"
	"slices"

	"weir/model/mqtt/internal/containers"
	"weir/model/mqtt/internal/held"
	"weir/model/rules"
	"weir/spec/assert"
	"weir/spec/buggify"
)

const (
	// DefaultBytes is the size of the offered deliveries from which a window is full, unless Resize has set another.
	DefaultBytes = 2 << 20
	// UnconfirmedMax bounds the deliveries at QoS 0 that the gateway has not confirmed yet.
	UnconfirmedMax = 1024
	// WithheldMax bounds the withheld deliveries of a connection, and DefaultBytes their size.
	WithheldMax = 16384
)

// Shared is what the windows of one table have in common.
type Shared struct {
	Held    *held.Messages
	Stream  interface{ Rules() rules.Version }
	Buggify *buggify.Replicated
}

// Window is the deliveries to one receiver. Each delivery that is not Received is a holder of its message.
type Window struct {
	shared *Shared
	// deliveries ascend by their numbers, no two of which have the same packet id. The first offered of them are for the current
	// connection, so offered <= len(deliveries), and offered == 0 without a connection.
	deliveries []Delivery
	offered    int
	// lastNumber is the number of the newest delivery. Those up to resumedAt were made for an earlier connection.
	lastNumber, resumedAt uint64
	// countMax bounds unacked, and bytesMax bounds offeredBytes unless it is 0.
	countMax uint16
	bytesMax uint32

	// The rest is derived from the deliveries.

	// unacked counts the offered deliveries at QoS 1 and 2, and offeredBytes is the size of all that are offered. Both leave out the
	// withheld deliveries, which withheld and withheldBytes count instead.
	unacked, offeredBytes   int
	withheld, withheldBytes int
	usage                   Usage
	// sum adds up the hashes of the deliveries.
	sum uint64
}

// Usage measures the deliveries that still have their message.
type Usage struct {
	// Bytes adds up held.Message.Size. Replicas may differ in it.
	Bytes int64
	// Charge is the storage that is held against the receiver, like queue.Counters.Charge. All replicas agree on it.
	Charge int64
	// Overtaking adds up the Size of the deliveries that have overtaken the queue.
	Overtaking int64
}

// New returns an empty window.
func New(shared *Shared) Window { return Window{shared: shared} }

// Deliveries returns all deliveries in ascending order. The caller must not modify them.
func (w *Window) Deliveries() []Delivery { return w.deliveries }

// Offered returns the deliveries for the current connection whose numbers are above a given one. The caller must not modify them.
func (w *Window) Offered(after uint64) []Delivery {
	at, _ := w.find(after + 1)
	return w.deliveries[min(at, w.offered):w.offered]
}

// Unoffered returns the deliveries that wait for room in the window. The caller must not modify them.
func (w *Window) Unoffered() []Delivery { return w.deliveries[w.offered:] }

// Redelivered reports whether an earlier connection may have been sent a delivery.
func (w *Window) Redelivered(d *Delivery) bool { return d.Number <= w.resumedAt }

// Usage measures the deliveries.
func (w *Window) Usage() Usage { return w.usage }

// Load says how much of a window the offered deliveries take.
type Load struct {
	// Unacked counts those at QoS 1 and 2, and Bytes is the size of all. The window is full when either has reached its bound.
	Unacked, UnackedMax int
	Bytes, BytesMax     int
}

// Load returns how much of the window is taken.
func (w *Window) Load() Load {
	return Load{Unacked: w.unacked, UnackedMax: int(w.countMax), Bytes: w.offeredBytes, BytesMax: w.bytesAllowed()}
}

func (w *Window) bytesAllowed() int { return int(cmp.Or(w.bytesMax, DefaultBytes)) }

// unconfirmed counts the offered deliveries at QoS 0.
func (w *Window) unconfirmed() int { return w.offered - w.withheld - w.unacked }

// Admits reports whether the window has room for a delivery.
func (w *Window) Admits(qos uint8) bool {
	if w.offeredBytes >= w.bytesAllowed() {
		return false
	}
	if qos == 0 {
		return w.unconfirmed() < UnconfirmedMax
	}
	return w.unacked < int(w.countMax)
}

// AdmitsOvertaking is Admits for a message at QoS 0 that overtakes the queue. It has bytes of its own, because the messages that wait for
// their acknowledgement may have taken all others. Deliveries are offered by their numbers, so none passes one of an earlier connection.
func (w *Window) AdmitsOvertaking() bool {
	return w.unconfirmed() < UnconfirmedMax && w.offeredBytes < w.bytesAllowed()+DefaultBytes && w.offered == len(w.deliveries)
}

// Resize sets the bounds on the unacknowledged deliveries: their number, and their size or 0 for DefaultBytes.
func (w *Window) Resize(count uint16, bytes uint32) { w.countMax, w.bytesMax = count, bytes }

// Resume notes that all deliveries so far were made for an earlier connection.
func (w *Window) Resume() { w.resumedAt = w.lastNumber }

func (w *Window) find(number uint64) (at int, found bool) {
	return slices.BinarySearchFunc(w.deliveries, number, func(d Delivery, number uint64) int { return cmp.Compare(d.Number, number) })
}

// Find returns the place in Deliveries of the delivery with a packet id. It takes one search, and another for each time that the ids have
// wrapped around a delivery.
func (w *Window) Find(id uint16) (at int, found bool) {
	for id != 0 && !found && at < len(w.deliveries) {
		from := w.deliveries[at].Number
		at, found = w.find(from + (PacketIDs+uint64(id)-uint64(PacketID(from)))%PacketIDs)
	}
	return at, found
}

// NextNumber returns the number for a new delivery, or 0 if that has to wait for a packet id.
func (w *Window) NextNumber() uint64 {
	number := w.lastNumber + 1
	if w.shared.Buggify.At("wrap-packet-ids", 20, number) && w.shared.Stream.Rules().Has(rules.MQTTSkipsPacketIDs) {
		// As if the client had answered all deliveries of a whole cycle of packet ids, but not the one before them.
		if _, unanswered := w.find(w.lastNumber); unanswered {
			number = w.lastNumber + PacketIDs
		}
	}
	if len(w.deliveries) == 0 || number-w.deliveries[0].Number < PacketIDs {
		return number
	}
	if len(w.deliveries) == PacketIDs || !w.shared.Stream.Rules().Has(rules.MQTTSkipsPacketIDs) {
		return 0
	}

	for {
		if _, used := w.Find(PacketID(number)); !used {
			return number
		}
		number++
	}
}

// Add adds a delivery with the NextNumber, which takes over the caller's hold on its message. With offer, the delivery is offered at
// once, unless an earlier one has yet to be offered.
func (w *Window) Add(d *Delivery, offer bool) {
	assert.True(d.Number > w.lastNumber, "a new delivery has a new number", d.Number, w.lastNumber)
	w.lastNumber = d.Number
	w.countUsage(d, 1)
	w.deliveries = append(w.deliveries, *d)
	w.sum += d.hash()
	if offer && w.offered == len(w.deliveries)-1 {
		w.countOffer(d, 1)
	}
}

// OfferNext offers the first of the Unoffered deliveries.
func (w *Window) OfferNext() { w.countOffer(&w.deliveries[w.offered], 1) }

// countOffer adds a delivery to those that are offered (sign 1), or takes it from them (-1).
func (w *Window) countOffer(d *Delivery, sign int) {
	w.offered += sign
	if d.Withheld {
		w.withheld += sign
		w.withheldBytes += sign * int(d.Size)
		return
	}

	w.offeredBytes += sign * int(d.Size)
	if d.QoS > 0 {
		w.unacked += sign
	}
}

// countUsage follows a delivery that gets its message (sign 1), or is about to release it (-1).
func (w *Window) countUsage(d *Delivery, sign int64) {
	w.usage.Charge += sign * d.charge()
	w.usage.Bytes += sign * int64(w.shared.Held.Get(d.Seq).Size)
	if d.Overtakes {
		w.usage.Overtaking += sign * int64(d.Size)
	}
	if d.Expires != 0 {
		w.shared.Held.CountFlight(d.Seq, int(sign))
	}
}

// forget releases the message of a delivery that the caller removes or replaces.
func (w *Window) forget(d *Delivery) {
	w.sum -= d.hash()
	if !d.Received {
		w.countUsage(d, -1)
		w.shared.Held.Release(d.Seq)
	}
}

// Receive records the PUBREC for the delivery in a place. That releases its message.
func (w *Window) Receive(at int) {
	d := &w.deliveries[at]
	if at < w.offered {
		w.offeredBytes -= int(d.Size)
	}
	w.forget(d)
	*d = released(d.Number)
	w.sum += d.hash()
}

// MayWithhold reports whether the withheld deliveries are within their bounds.
func (w *Window) MayWithhold() bool {
	return w.withheld < WithheldMax && w.withheldBytes < DefaultBytes
}

// Withhold keeps the offered delivery in a place for a later connection. Until then it takes no room in the window.
func (w *Window) Withhold(at int) {
	d := &w.deliveries[at]
	w.countOffer(d, -1)
	w.setWithheld(d, true)
	w.countOffer(d, 1)
}

func (w *Window) setWithheld(d *Delivery, withheld bool) {
	w.sum -= d.hash()
	d.Withheld = withheld
	w.sum += d.hash()
}

// End removes the delivery in a place.
func (w *Window) End(at int) {
	d := &w.deliveries[at]
	if at < w.offered {
		w.countOffer(d, -1)
	}
	w.forget(d)
	w.deliveries = containers.RemoveAt(w.deliveries, at)
}

// EndThrough removes the deliveries up to a number, and returns them. The slice is valid until the next Add.
func (w *Window) EndThrough(number uint64) []Delivery {
	count, _ := w.find(number + 1)
	ended := w.deliveries[:count]
	for i := range ended {
		if w.offered > 0 {
			w.countOffer(&ended[i], -1)
		}
		w.forget(&ended[i])
	}

	const keptCapacity = 4
	switch {
	case count < len(w.deliveries):
		w.deliveries = w.deliveries[count:]
	case cap(w.deliveries) > keptCapacity: // an idle window keeps only a small array
		w.deliveries = nil
	default:
		w.deliveries = w.deliveries[:0]
	}
	return ended
}

// EndWhere removes the deliveries for which ends returns true. The window must have no connection.
func (w *Window) EndWhere(ends func(Delivery) bool) {
	assert.True(w.offered == 0, "nothing is offered without a connection", uint64(w.offered))
	w.deliveries = slices.DeleteFunc(w.deliveries, func(d Delivery) bool {
		if !ends(d) {
			return false
		}
		w.forget(&d)
		return true
	})
	if len(w.deliveries) == 0 {
		w.deliveries = nil
	}
}

// Disconnect keeps the deliveries of a connection that has ended for the next one. Those at QoS 0 may have arrived, and so end here.
func (w *Window) Disconnect() {
	kept := w.deliveries[:0]
	for _, d := range w.deliveries {
		if d.Withheld {
			w.setWithheld(&d, false)
		}
		if d.QoS > 0 {
			kept = append(kept, d)
		} else {
			w.forget(&d)
		}
	}
	w.deliveries, w.bytesMax = kept, 0
	w.offered, w.unacked, w.offeredBytes, w.withheld, w.withheldBytes = 0, 0, 0, 0, 0
}

// ChangeExpiries replaces the Expires of each delivery by what change returns.
func (w *Window) ChangeExpiries(change func(seq uint64, expires int64) int64) {
	for i := range w.deliveries {
		d := &w.deliveries[i]
		w.sum -= d.hash()
		d.Expires = change(d.Seq, d.Expires)
		w.sum += d.hash()
	}
}

// Sum returns the share of the deliveries in the digest of their table.
func (w *Window) Sum() uint64 { return w.sum }

// Audit recounts what the window derives from its deliveries, and adds them to a census of holders.
func (w *Window) Audit(census held.Census) {
	var want Window
	for i := range w.deliveries {
		d := &w.deliveries[i]
		assert.True(want.lastNumber < d.Number && d.Number <= w.lastNumber, "deliveries ascend to the last number", d.Number, w.lastNumber)
		want.lastNumber = d.Number
		if i < w.offered {
			want.countOffer(d, 1)
		}
		if !d.Received {
			census.Holders[d.Seq]++
			census.InFlight[d.Seq]++
			want.usage.Charge += d.charge()
			want.usage.Bytes += int64(w.shared.Held.Get(d.Seq).Size)
		}
	}

	offers := func(w *Window) [5]int {
		return [...]int{w.offered, w.unacked, w.offeredBytes, w.withheld, w.withheldBytes}
	}
	assert.True(offers(w) == offers(&want), "a window counts the deliveries that are offered", w.lastNumber)
	assert.True(w.usage.Bytes == want.usage.Bytes, "bytes in flight == those of the deliveries", uint64(w.usage.Bytes), uint64(want.usage.Bytes))
	assert.True(w.usage.Charge == want.usage.Charge, "the charge in flight == that of the deliveries", uint64(w.usage.Charge))
}
