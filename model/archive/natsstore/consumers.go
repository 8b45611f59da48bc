package natsstore

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"weir/model/consumer"
	"weir/model/fields"
	"weir/model/jsapi"
)

// parseProgress parses o.dat, the state of a consumer.
func parseProgress(data []byte, config *jsapi.ConsumerConfig) (consumer.Progress, error) {
	r := fields.NewReader(data)
	magic, version := r.Byte(), r.Byte()
	if magic != fileMagic || version != 2 {
		return consumer.Progress{}, errFormat
	}

	var p consumer.Progress
	p.AckFloor = consumer.Position{Consumer: r.Uvarint(), Stream: r.Uvarint()}
	p.Delivered = consumer.Position{Consumer: r.Uvarint(), Stream: r.Uvarint()}

	if pending := r.Count(); pending > 0 {
		baseSeconds := r.Varint()
		for ; pending > 0 && !r.Failed(); pending-- {
			p.Pending = append(p.Pending, consumer.Outstanding{
				Seq:         p.AckFloor.Stream + r.Uvarint(),
				ConsumerSeq: p.AckFloor.Consumer + r.Uvarint(),
				Time:        (baseSeconds - r.Varint()) * int64(time.Second),
			})
		}
	}
	redeliveries := map[uint64]uint64{}
	for range r.Count() {
		seq := p.AckFloor.Stream + r.Uvarint()
		redeliveries[seq] = min(r.Uvarint(), consumer.DeliveriesMax)
	}
	if r.Failed() || (p.Delivered.Stream|p.Delivered.Consumer)&seqFlags != 0 {
		return consumer.Progress{}, errFormat
	}

	// A purge can leave entries below the ack floor, which nats-server never delivers again.
	p.Pending = slices.DeleteFunc(p.Pending, func(o consumer.Outstanding) bool { return o.Seq <= p.AckFloor.Stream })
	slices.SortFunc(p.Pending, func(a, b consumer.Outstanding) int { return cmp.Compare(a.Seq, b.Seq) })
	for i := range p.Pending {
		o := &p.Pending[i]
		o.Deliveries = 1 + redeliveries[o.Seq]
		delete(redeliveries, o.Seq)
	}
	for _, seq := range slices.Sorted(maps.Keys(redeliveries)) {
		// A lower count is left over from a message that has been acknowledged.
		if deliveries := 1 + redeliveries[seq]; config.MaxDeliver > 0 && deliveries >= uint64(config.MaxDeliver) {
			p.Exhausted = append(p.Exhausted, consumer.Outstanding{Seq: seq, Deliveries: deliveries})
		}
	}
	OrderDeliveries(&p)
	return p, nil
}

// OrderDeliveries makes the consumer sequences of pending messages ascend, as those of first deliveries do. Some releases of nats-server
// store that of the latest delivery, and a restore would take the messages that are then out of order for acknowledged.
func OrderDeliveries(p *consumer.Progress) {
	p.Delivered.Consumer = max(p.Delivered.Consumer, uint64(len(p.Pending)))

	highest := p.Delivered.Consumer
	for i := range slices.Backward(p.Pending) {
		o := &p.Pending[i]
		lowest := uint64(i + 1)
		o.ConsumerSeq = max(min(o.ConsumerSeq, highest), lowest)
		highest = o.ConsumerSeq - 1
	}
}

// startOf returns the state of a consumer that has stored none. Where the start depends on the messages, it is that of the stream.
func startOf(config *jsapi.ConsumerConfig, lastSeq uint64) (p consumer.Progress) {
	switch config.DeliverPolicy {
	case jsapi.DeliverNew:
		p.Delivered.Stream = lastSeq
	case jsapi.DeliverLast:
		if len(config.Filters()) == 0 { // 2.10 stores no state for this one until its first delivery
			p.Delivered.Stream = max(lastSeq, 1) - 1
		}
	case jsapi.DeliverByStartSequence:
		p.Delivered.Stream = max(config.OptStartSeq, 1) - 1
	default:
	}
	return p
}
