package window

import (
	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/queue"
)

// PackBounds puts both bounds of a window into one number. Without a bound on bytes, logs, checkpoints and digests are thus the same as
// before version 11.
func PackBounds(count uint16, bytes uint32) uint64 { return uint64(bytes)<<16 | uint64(count) }

// UnpackBounds undoes PackBounds.
func UnpackBounds(packed uint64) (count uint16, bytes uint32) {
	return uint16(packed), uint32(packed >> 16)
}

// Counters are the numbers of a window that a checkpoint has apart from its deliveries.
type Counters struct {
	// Bounds is the result of PackBounds.
	Bounds uint64
	// LastNumber is the number of the newest delivery, and ResumedAt the last that was made for an earlier connection.
	LastNumber, ResumedAt uint64
	// Offered counts the deliveries for the current connection.
	Offered uint64
}

// Counters returns the counters of the window.
func (w *Window) Counters() Counters {
	return Counters{Bounds: PackBounds(w.countMax, w.bytesMax), LastNumber: w.lastNumber, ResumedAt: w.resumedAt, Offered: uint64(w.offered)}
}

// AppendDeliveries appends the deliveries for a checkpoint. packed selects the layout of rules.MQTTPackedQueues.
func (w *Window) AppendDeliveries(dst []byte, packed bool) []byte {
	dst = codec.AppendUvarints(dst, uint64(len(w.deliveries)))
	for i := range w.deliveries {
		d := &w.deliveries[i]
		m := d.encoded()
		dst = fields.AppendBool(codec.AppendUvarints(m.Append(dst, 0), d.Number, uint64(d.Size)), d.Received)
		if packed {
			dst = append(dst, byte(d.flags()))
		}
	}
	return dst
}

// Saved is the decoded output of AppendDeliveries.
type Saved struct{ deliveries []Delivery }

// ReadDeliveries decodes the output of AppendDeliveries.
func ReadDeliveries(r *fields.Reader, packed bool) (s Saved) {
	for range r.Count() {
		d := Delivery{Queued: queue.ReadMessage(r, 0), Number: r.Uvarint(), Size: uint32(r.Uvarint()), Received: r.Bool()}
		if packed {
			flags := r.Byte()
			d.Withheld, d.Overtakes = flags&flagWithheld != 0, flags&flagOvertakes != 0
		}
		s.deliveries = append(s.deliveries, d)
	}
	return s
}

// Load returns the window of a checkpoint, once all sections are read. Its deliveries hold their messages.
func (s Saved) Load(shared *Shared, kind queue.Kind, c Counters) Window {
	w := Window{shared: shared, deliveries: s.deliveries, lastNumber: c.LastNumber, resumedAt: c.ResumedAt}
	w.Resize(UnpackBounds(c.Bounds))
	for i := range w.deliveries {
		d := &w.deliveries[i]
		d.interpret(kind)
		w.sum += d.hash()
		if uint64(i) < c.Offered {
			w.countOffer(d, 1)
		}
		if !d.Received {
			shared.Held.Hold(d.Seq)
			shared.Held.SetLifetime(d.Seq, d.Expires)
			w.countUsage(d, 1)
		}
	}
	return w
}

// AppendArchive appends the deliveries for a backup. That leaves out those at QoS 0, which end with their connection.
func (w *Window) AppendArchive(dst []byte) []byte {
	for i := range w.deliveries {
		if d := &w.deliveries[i]; d.QoS > 0 {
			m := d.encoded()
			dst = fields.AppendBool(codec.AppendUvarints(m.Append(dst, 0), d.Number), d.Received)
		}
	}
	return dst
}

// ReadArchive fills an empty window with the output of AppendArchive, which is the rest of r. It skips the messages that are not held, and
// fails r at the first delivery that does not fit. sizeOf returns the size of a stored message.
func (w *Window) ReadArchive(r *fields.Reader, kind queue.Kind, lastNumber uint64, sizeOf func(seq uint64) (int, bool)) {
	w.lastNumber = lastNumber
	for r.Len() > 0 {
		d := Delivery{Queued: queue.ReadMessage(r, 0), Number: r.Uvarint(), Received: r.Bool()}
		d.interpret(kind)
		ascending := len(w.deliveries) == 0 || d.Number > w.deliveries[len(w.deliveries)-1].Number
		if r.Failed() || !ascending || d.Number == 0 || d.Number > lastNumber || len(w.deliveries) == PacketIDs {
			r.Fail()
			return
		}

		switch {
		case d.Received:
			d = released(d.Number)
		case w.shared.Held.Get(d.Seq).Holders > 0:
			size, _ := sizeOf(d.Seq)
			d.Size, d.Expires = uint32(size), w.shared.Held.Hold(d.Seq).Expires()
			w.countUsage(&d, 1)
		default:
			continue
		}
		w.deliveries = append(w.deliveries, d)
		w.sum += d.hash()
	}
}

// AddReceived adds a delivery at QoS 2 that only awaits its PUBCOMP, unless its packet id is in use. It also works on the zero Window.
func (w *Window) AddReceived(id uint16) {
	if _, used := w.Find(id); used || id == 0 {
		return
	}

	w.lastNumber++
	w.lastNumber += (PacketIDs + uint64(id) - uint64(PacketID(w.lastNumber))) % PacketIDs
	d := released(w.lastNumber)
	w.deliveries = append(w.deliveries, d)
	w.sum += d.hash()
}
