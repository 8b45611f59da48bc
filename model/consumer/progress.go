package consumer

import (
	"encoding/binary"
	"fmt"

	"weir/model/fields"
	"weir/model/jsapi"
)

// Progress is how far a consumer has come with a stream, in a form that can be carried to another server. It leaves out
// what follows from the stream and the configuration.
type Progress struct {
	// Delivered is the last delivery, AckFloor that up to which everything is acknowledged.
	Delivered, AckFloor Position
	// Pending are the messages that were delivered and not acknowledged, ascending.
	Pending []Outstanding
	// Exhausted are the messages that reached max_deliver and were not acknowledged, ascending: streams that keep messages
	// until they are acknowledged keep them.
	Exhausted []Outstanding
	// Selected are the messages that last_per_subject selected and that are still to be delivered, ascending. Next is the
	// sequence from which on messages are new, 0 for the one after the last delivery.
	Selected []uint64
	Next     uint64
}

// Outstanding is a message that a consumer has delivered and that is not acknowledged.
type Outstanding struct {
	// Seq is the message, ConsumerSeq its first delivery.
	Seq, ConsumerSeq uint64
	// Time is that of the last delivery, unix nanoseconds. A message that is due again has one that is so long ago that its
	// ack wait is over.
	Time int64
	// Deliveries counts how often the message was delivered; 0 when the only delivery reached nobody.
	Deliveries uint64
}

// Export returns how far the consumer has come. It costs what is pending.
func (s *State) Export() Progress {
	p := Progress{Delivered: s.delivered, AckFloor: s.floor}
	if s.unsent != 0 {
		// What may not have left this server is delivered again by the other one.
		p.Delivered.Stream, p.AckFloor.Stream = s.unsent-1, s.unsent-1
	}
	for i := s.pending.head; i < len(s.pending.entries); i++ {
		e := &s.pending.entries[i]
		if e.phase == gone {
			continue
		}
		o := Outstanding{Seq: e.seq, ConsumerSeq: e.cseq, Time: e.last, Deliveries: uint64(e.deliveries)}
		if wait := s.rules.deadline(0, o.Deliveries); e.phase >= queued && wait != never {
			o.Time -= wait
		}
		p.Pending = append(p.Pending, o)
	}
	s.exhausted.seqs.Ranges(func(first, last uint64) bool {
		for seq := first; seq <= last; seq++ {
			p.Exhausted = append(p.Exhausted, Outstanding{Seq: seq, Deliveries: s.rules.maxDeliver})
		}
		return true
	})
	if s.unsent == 0 && s.cursor != s.delivered.Stream+1 {
		p.Selected, p.Next = s.skip.all(nil), s.cursor
	}
	return p
}

// Resume has a new consumer go on where another one was. Progress comes from an archive, so nothing of it is trusted: what
// contradicts the stream or itself is left out or brought into its bounds, on the side of delivering a message again. It
// reports whether a message is pending that the filters do not select, as after a change of the filters. It costs what is
// pending, and a count.
func (s *State) Resume(p *Progress) (refiltered bool) {
	end := s.log.Last()
	if s.config.DeliverPolicy == jsapi.DeliverByStartSequence {
		end = max(end, s.delivered.Stream) // a consumer may wait for a sequence beyond the end of the stream
	}
	s.skip, s.unsent = skipList{}, 0
	s.delivered = Position{Consumer: min(p.Delivered.Consumer, SequenceMax), Stream: min(p.Delivered.Stream, end)}
	s.delivered.Stream = max(s.delivered.Stream, s.log.First()-1)
	s.cursor = s.delivered.Stream + 1
	if p.Next > s.cursor && p.Next <= s.log.Last()+1 {
		s.skip = newSkipList(s.selected(p.Selected, p.Next))
		s.cursor = p.Next
	}
	var before entry
	for _, o := range p.Pending {
		if !s.resumable(&o, &before) {
			continue
		}
		// The clock of the other server may have been ahead.
		e := entry{seq: o.Seq, cseq: o.ConsumerSeq, last: min(o.Time, s.created), deliveries: uint32(min(o.Deliveries, DeliveriesMax))}
		e.deadline = s.rules.deadline(e.last, o.Deliveries)
		s.pending.restore(e)
		refiltered = refiltered || !s.log.Matches(s.rules.filters, e.seq)
		before = e
	}
	for _, o := range p.Exhausted {
		if s.rules.exhausted(o.Deliveries) && o.Seq <= s.delivered.Stream && s.pending.find(o.Seq) == nil && s.log.Matches(s.rules.filters, o.Seq) {
			s.exhausted.add(o.Seq)
		}
	}
	s.rebuildChains()
	s.floor = s.delivered
	if first := s.pending.first(); first != nil {
		s.floor.Consumer, s.floor.Stream = first.cseq-1, min(first.seq-1, s.delivered.Stream)
	}
	s.numPending = uint64(s.skip.live) + s.log.Count(s.rules.filters, s.cursor)
	s.changed = true
	s.check()
	return refiltered
}

// selected returns which of the messages can still be delivered before next.
func (s *State) selected(seqs []uint64, next uint64) (there []uint64) {
	before := s.delivered.Stream
	for _, seq := range seqs {
		if seq > before && seq < next && s.log.Matches(s.rules.filters, seq) {
			there = append(there, seq)
			before = seq
		}
	}
	return there
}

// The bounds of what an archive may say.
const (
	// SequenceMax bounds the sequences of deliveries.
	SequenceMax = uint64(1) << 62
	// DeliveriesMax bounds the count of deliveries of a message.
	DeliveriesMax = uint64(1) << 31
)

// resumable reports whether a message can be pending behind the one before: it exists, was delivered, and acks are asked for.
func (s *State) resumable(o *Outstanding, before *entry) bool {
	_, exists := s.log.Meta(o.Seq)
	return exists && s.rules.ack != jsapi.AckNone && o.Seq > before.seq && o.Seq <= s.delivered.Stream &&
		o.ConsumerSeq > before.cseq && o.ConsumerSeq <= s.delivered.Consumer
}

// AppendBinary appends the form in which the log carries the progress: the positions, then both lists, each as its length
// and, for each message, the distance of its sequence to the one before, the delivery, the time and the count; then Next,
// and Selected as its length and distances. Numbers are varints.
func (p *Progress) AppendBinary(dst []byte) []byte {
	dst = appendPosition(appendPosition(dst, p.Delivered), p.AckFloor)
	for _, list := range [...][]Outstanding{p.Pending, p.Exhausted} {
		dst = binary.AppendUvarint(dst, uint64(len(list)))
		before := uint64(0)
		for i := range list {
			o := &list[i]
			dst = binary.AppendUvarint(dst, o.Seq-before)
			dst = binary.AppendUvarint(dst, o.ConsumerSeq)
			dst = binary.AppendVarint(dst, o.Time)
			dst = binary.AppendUvarint(dst, o.Deliveries)
			before = o.Seq
		}
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, p.Next), uint64(len(p.Selected)))
	before := uint64(0)
	for _, seq := range p.Selected {
		dst = binary.AppendUvarint(dst, seq-before)
		before = seq
	}
	return dst
}

// ParseProgress reads what AppendBinary wrote. The error is ErrMalformed.
func ParseProgress(data []byte) (Progress, error) {
	r := fields.NewReader(data)
	p := Progress{Delivered: takePosition(&r), AckFloor: takePosition(&r)}
	for _, list := range [...]*[]Outstanding{&p.Pending, &p.Exhausted} {
		before := uint64(0)
		for range r.Count() {
			o := Outstanding{Seq: before + r.Uvarint(), ConsumerSeq: r.Uvarint(), Time: r.Varint(), Deliveries: r.Uvarint()}
			*list = append(*list, o)
			before = o.Seq
		}
	}
	p.Next = r.Uvarint()
	before := uint64(0)
	for range r.Count() {
		before += r.Uvarint()
		p.Selected = append(p.Selected, before)
	}
	if !r.Done() {
		return Progress{}, fmt.Errorf("%w: progress of %d bytes", ErrMalformed, len(data))
	}
	return p, nil
}
