package archive

import (
	"cmp"
	"slices"

	"weir/model/consumer"
)

// progressDocument is the state of a consumer in JSON, as the reference server stores it.
type progressDocument struct {
	Delivered pair `json:"delivered"`
	AckFloor  pair `json:"ack_floor"`
	// Pending are the messages that were delivered and not acknowledged, by their sequence.
	Pending map[uint64]*pendingDocument `json:"pending,omitempty"`
	// Redelivered counts the deliveries of a message after the first. 0 means that its only delivery was released; nats-server reads that
	// as delivered once.
	Redelivered map[uint64]uint64 `json:"redelivered,omitempty"`
	// Selected, Next and Terminated are those of consumer.Progress. The reference server has no such members and ignores them.
	Selected   []uint64 `json:"weir_selected,omitempty"`
	Next       uint64   `json:"weir_next,omitempty"`
	Terminated []uint64 `json:"weir_terminated,omitempty"`
	// Due has that of consumer.Outstanding, by sequence.
	Due map[uint64]int64 `json:"weir_due,omitempty"`
	// Reasons has those of consumer.Progress. They are bytes, because a worker need not send UTF-8.
	Reasons map[uint64][]byte `json:"weir_term_reasons,omitempty"`
	// Interrupted has that of consumer.Outstanding, by sequence.
	Interrupted map[uint64]uint64 `json:"weir_interrupted,omitempty"`
}

type pair struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

type pendingDocument struct {
	Sequence  uint64 // of the first delivery
	Timestamp int64  // of the last one, unix nanoseconds
}

// avoidInferredDelays keeps consumer.Progress.InferDelays from taking a fresh delivery for one that was put off, which a restore would not
// repeat under the ack policy "all". The clock of a stream can be ahead of takenAt, the time of the archive.
func avoidInferredDelays(p *consumer.Progress, takenAt int64) {
	for i := range p.Pending {
		if o := &p.Pending[i]; o.Due == 0 {
			o.Time = min(o.Time, takenAt)
		}
	}
}

func encodeProgress(p *consumer.Progress) *progressDocument {
	d := &progressDocument{
		Delivered: pair{p.Delivered.Consumer, p.Delivered.Stream}, AckFloor: pair{p.AckFloor.Consumer, p.AckFloor.Stream},
		Pending: map[uint64]*pendingDocument{}, Redelivered: map[uint64]uint64{}, Selected: p.Selected, Next: p.Next,
		Terminated: p.Terminated, Due: map[uint64]int64{}, Reasons: map[uint64][]byte{}, Interrupted: map[uint64]uint64{},
	}
	for _, seq := range p.Terminated {
		if reason := p.Reasons[seq]; reason != "" {
			d.Reasons[seq] = []byte(reason)
		}
	}
	for _, o := range p.Pending {
		d.Pending[o.Seq] = &pendingDocument{Sequence: o.ConsumerSeq, Timestamp: o.Time}
		if o.Due != 0 {
			d.Due[o.Seq] = o.Due
		}
		if o.Interrupted != 0 {
			d.Interrupted[o.Seq] = o.Interrupted
		}
		if o.Deliveries != 1 {
			d.Redelivered[o.Seq] = max(o.Deliveries, 1) - 1
		}
	}
	// A message that reached max_deliver is no longer pending. Only its delivery count remains.
	for _, o := range p.Exhausted {
		d.Redelivered[o.Seq] = max(o.Deliveries, 2) - 1
	}
	return d
}

func (d *progressDocument) progress() consumer.Progress {
	p := consumer.Progress{
		Delivered: consumer.Position{Consumer: d.Delivered.Consumer, Stream: d.Delivered.Stream},
		AckFloor:  consumer.Position{Consumer: d.AckFloor.Consumer, Stream: d.AckFloor.Stream},
		Selected:  d.Selected, Next: d.Next, Terminated: d.Terminated,
	}
	for _, seq := range d.Terminated {
		p.SetReason(seq, string(d.Reasons[seq]))
	}
	for seq, pending := range d.Pending { // order-free: sorted below
		if pending != nil {
			o := consumer.Outstanding{Seq: seq, ConsumerSeq: pending.Sequence, Time: pending.Timestamp, Due: d.Due[seq], Deliveries: 1}
			o.Interrupted = d.Interrupted[seq]
			if again, ok := d.Redelivered[seq]; ok && again > 0 {
				o.Deliveries = again + 1
			} else if ok {
				o.Deliveries = 0
			}
			p.Pending = append(p.Pending, o)
		}
	}
	for seq, again := range d.Redelivered { // order-free: sorted below
		if d.Pending[seq] == nil {
			p.Exhausted = append(p.Exhausted, consumer.Outstanding{Seq: seq, Deliveries: again + 1})
		}
	}
	bySeq := func(a, b consumer.Outstanding) int { return cmp.Compare(a.Seq, b.Seq) }
	slices.SortFunc(p.Pending, bySeq)
	slices.SortFunc(p.Exhausted, bySeq)
	return p
}
