package consumer

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/spec/assert"
)

// Progress is the delivery state of a consumer in a portable form, as used in backups.
type Progress struct {
	// Delivered is the last delivery, AckFloor that up to which everything is acknowledged.
	Delivered, AckFloor Position
	// Pending are the messages that were delivered and not acknowledged, ascending.
	Pending []Outstanding
	// Exhausted are the unacknowledged messages that reached max_deliver, in ascending order.
	Exhausted []Outstanding
	// Terminated are the sequences in Pending that a client terminated and that wait for their dead letter, in ascending order.
	Terminated []uint64
	// Reasons has what the workers gave as the reasons of those Terms, by sequence. Only rules.DeadLettersExplain can restore them.
	Reasons map[uint64]string
	// Selected are the undelivered messages that last_per_subject selected, in ascending order. Next is the cursor. It is 0 if the cursor
	// follows the last delivery, unless the consumer waits for a sequence beyond the end of its stream.
	Selected []uint64
	Next     uint64
}

// Outstanding is a message that a consumer has delivered and that is not acknowledged.
type Outstanding struct {
	// Seq is the message, ConsumerSeq its first delivery.
	Seq, ConsumerSeq uint64
	// Time is the time of the last delivery in Unix nanoseconds. For a message that was negatively acknowledged or has timed out it is
	// moved, as in nats-server, so that the ack wait ends when the message is due.
	Time int64
	// Due, unless it is 0, is when a pending message is to be delivered again, whatever Time and the ack wait say.
	Due int64
	// Deliveries is the delivery count. It is 0 if the only delivery was released.
	Deliveries uint64
	// Interrupted is how many of these deliveries have used up no attempt. Only rules.RepeatsUseNoAttempt can restore it.
	Interrupted uint64
}

// attempts returns how many deliveries count against max_deliver.
func (o *Outstanding) attempts() uint64 { return o.Deliveries - min(o.Interrupted, o.Deliveries) }

// Capture is the Progress of a consumer at one moment. It shares nothing that changes with the consumer. The pending and exhausted
// messages are still in compact forms, which are quick to make.
type Capture struct {
	progress  Progress
	pending   []byte // in parts, each as in a checkpoint
	exhausted seqset.Set
	policy    policy

	// source is the consumer until the Capture is complete, and next the position in its pending entries at which Step continues.
	source *State
	next   int
	// streamLast is the last sequence of the stream when the Capture began.
	streamLast uint64
}

// capturedReasonsMax bounds the bytes of Progress.Reasons, so that the consumer fits into an archive. Later Terms lose their reasons. A
// Term normally waits for its dead letter only for a moment.
const capturedReasonsMax = 4 << 20

// Progress lists the messages and returns the complete Progress.
func (c *Capture) Progress() Progress {
	assert.True(c.source == nil, "a capture is complete before it is read")
	p, r := c.progress, fields.NewReader(c.pending)
	var pending pendingSet
	for r.Len() > 0 && !r.Failed() {
		pending.read(&r)
	}
	assert.True(r.Done(), "captured pending messages can be decoded", uint64(len(c.pending)))
	p.Pending = slices.Grow(p.Pending, pending.live)
	reasonBytes := 0
	for _, e := range pending.entries {
		o := Outstanding{Seq: e.seq, ConsumerSeq: e.cseq, Time: e.last, Deliveries: uint64(e.deliveries), Interrupted: uint64(e.interrupted)}
		if e.queuedByTime() {
			o.Time = e.deadline
		}
		wait := c.policy.wait(e.attempts())
		switch {
		case e.phase == delayed:
			o.Due = e.deadline
			o.Time = e.deadline - max(wait, 0)
		case e.phase < queued:
		case wait > 0 && wait != never:
			o.Time -= wait
		default:
			o.Due = o.Time // there is no ack wait that could end
		}
		p.Pending = append(p.Pending, o)
		if e.phase == terminated {
			p.Terminated = append(p.Terminated, e.seq)
			reason := pending.reasons.of(e.seq)
			reasonBytes += len(reason)
			if reasonBytes <= capturedReasonsMax {
				p.SetReason(e.seq, reason)
			}
		}
	}
	p.Exhausted = slices.Grow(p.Exhausted, int(c.exhausted.Len()))
	c.exhausted.Ranges(func(first, last uint64) bool {
		for seq := first; seq <= last; seq++ {
			p.Exhausted = append(p.Exhausted, Outstanding{Seq: seq, Deliveries: c.policy.maxDeliver})
		}
		return true
	})
	return p
}

// SetReason records the reason of a Term, unless that is empty.
func (p *Progress) SetReason(seq uint64, reason string) {
	if reason == "" {
		return
	}
	if p.Reasons == nil {
		p.Reasons = map[uint64]string{}
	}
	p.Reasons[seq] = shortReason(reason)
}

// Capture records the consumer's Progress in O(pending).
func (s *State) Capture() *Capture {
	c := s.BeginCapture()
	c.Step(new(math.MaxInt))
	return c
}

// BeginCapture returns a Capture that Step completes. The consumer must not change until then.
func (s *State) BeginCapture() *Capture {
	return &Capture{source: s, next: s.pending.head, streamLast: s.log.Last()}
}

// Step records about budget messages, deducts them, and reports whether the Capture is complete.
func (c *Capture) Step(budget *int) (done bool) {
	s := c.source
	part := pendingSet{entries: s.pending.entries[c.next:], reasons: s.pending.reasons}
	part.entries = part.entries[:min(len(part.entries), max(*budget, 0))]
	for i := range part.entries {
		if part.entries[i].phase != gone {
			part.live++
		}
	}
	c.pending, c.next = part.append(c.pending), c.next+len(part.entries)
	if *budget -= len(part.entries); c.next < len(s.pending.entries) {
		return false
	}
	p := Progress{Delivered: s.delivered, AckFloor: s.floor}
	if s.unsent != 0 {
		// Messages that may not have been sent are delivered again after a restore.
		p.Delivered.Stream, p.AckFloor.Stream = s.unsent-1, s.unsent-1
	}
	waitsBeyondEnd := s.delivered.Stream > c.streamLast
	if s.unsent == 0 && (s.cursor != s.delivered.Stream+1 || waitsBeyondEnd) {
		p.Selected, p.Next = s.skip.all(nil), s.cursor
	}
	*budget -= len(p.Selected)
	c.progress, c.exhausted, c.policy, c.source = p, s.exhausted.seqs.Clone(), s.policy, nil
	return true
}

// Resume gives a new consumer the Progress from an archive. That is untrusted: inconsistent values are dropped or clamped, erring towards
// redelivery. It reports whether a pending message lies outside the filters, as after a change of filters. It costs O(pending) and one
// Log.Count.
func (s *State) Resume(p *Progress, version rules.Version) (refiltered bool) {
	end := s.log.Last()
	if s.config.DeliverPolicy == jsapi.DeliverByStartSequence {
		end = max(end, s.delivered.Stream) // a consumer may wait for a sequence beyond the end of the stream
	}
	// So may one that was reset. Only Next says so, because other archives can have consumers that were saved later than the messages.
	wasReset := p.Next > 0 && p.Next-1 == p.Delivered.Stream && p.Delivered.Consumer == 0 && s.CheckReset(p.Next) == nil
	if wasReset && version.Has(rules.RestoreKeepsReset) {
		end = max(end, p.Delivered.Stream)
	}
	s.skip, s.unsent, s.unconfirmed = skipList{}, 0, unconfirmed{}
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
		if s.policy.ack == jsapi.AckAll && version.Has(rules.RepeatsUseNoAttempt) {
			e.interrupted = uint16(min(o.Interrupted, uint64(e.deliveries), math.MaxUint16))
		}
		e.deadline = s.policy.deadline(e.last, e.attempts())
		if o.Due != 0 {
			e.phase = delayed
			e.deadline = o.Due
			e.last = min(e.last, o.Due)
		}
		if _, found := slices.BinarySearch(p.Terminated, e.seq); found && s.policy.deadLetters {
			e.phase, e.deadline = terminated, never
			if version.Has(rules.DeadLettersExplain) {
				s.pending.reasons.add(e.seq, p.Reasons[e.seq])
			}
		}
		s.pending.restore(e)
		refiltered = refiltered || !s.log.Matches(s.policy.filters, e.seq)
		before = e
	}
	for _, o := range p.Exhausted {
		// The count says nothing if max_deliver was lifted since, or if the message was terminated and its dead letter refused.
		failed := version.Has(rules.RestoreIgnoresMaxDeliver) || s.policy.exhausted(o.Deliveries) || s.policy.deadLetters
		if _, exists := s.log.Meta(o.Seq); exists && failed && !s.Owes(o.Seq) {
			s.exhausted.add(o.Seq)
			refiltered = refiltered || !s.log.Matches(s.policy.filters, o.Seq)
		}
	}
	s.rebuildChains()
	// The ack floor is derived from the pending messages, so that it cannot contradict them.
	s.floor = s.delivered
	if first := s.pending.first(); first != nil {
		s.floor.Consumer, s.floor.Stream = first.cseq-1, min(first.seq-1, s.delivered.Stream)
	}
	s.numPending = uint64(s.skip.live) + s.log.Count(s.policy.filters, s.cursor)
	s.check()
	return refiltered
}

// InferDelays sets Due where only Time shows that a message was put off: a time after takenAt, when the Progress was recorded.
func (p *Progress) InferDelays(config *jsapi.ConsumerConfig, takenAt int64) {
	policy := policyOf(config)
	for i := range p.Pending {
		if o := &p.Pending[i]; o.Due == 0 && o.Time > takenAt {
			o.Due = addNanos(o.Time, max(policy.wait(o.attempts()), 0))
		}
	}
}

// HasDelays reports whether any pending message has a Due.
func (p *Progress) HasDelays() bool {
	return slices.ContainsFunc(p.Pending, func(o Outstanding) bool { return o.Due != 0 })
}

// selected returns those of seqs that are still deliverable and below next.
func (s *State) selected(seqs []uint64, next uint64) (there []uint64) {
	before := s.delivered.Stream
	for _, seq := range seqs {
		if seq > before && seq < next && s.log.Matches(s.policy.filters, seq) {
			there = append(there, seq)
			before = seq
		}
	}
	return there
}

// Bounds on the values in an archive.
const (
	// SequenceMax bounds the sequences of deliveries.
	SequenceMax = uint64(1) << 62
	// DeliveriesMax bounds the count of deliveries of a message.
	DeliveriesMax = uint64(1) << 31
)

// resumable reports whether an archived message is a valid pending entry after the previous one.
func (s *State) resumable(o *Outstanding, before *entry) bool {
	_, exists := s.log.Meta(o.Seq)
	return exists && s.policy.ack != jsapi.AckNone && o.Seq > before.seq && o.Seq <= s.delivered.Stream &&
		o.ConsumerSeq > before.cseq && o.ConsumerSeq <= s.delivered.Consumer
}

// AppendBinary appends the encoding used in the log: the two positions; Pending and Exhausted, each as a count and per message the sequence
// delta, consumer sequence, time and delivery count; Next; Selected as a count and deltas; Terminated likewise; the Due of each pending
// message; the reason of each terminated one; and the Interrupted of each pending one. The last four are left out as far as they are empty.
// Numbers are varints.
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
	dst = appendSequences(binary.AppendUvarint(dst, p.Next), p.Selected)
	// A part is written if it is not empty, or if a later part is written.
	interruptions := slices.ContainsFunc(p.Pending, func(o Outstanding) bool { return o.Interrupted > 0 })
	reasons := interruptions || len(p.Reasons) > 0
	delays := reasons || p.HasDelays()
	if delays || len(p.Terminated) > 0 {
		dst = appendSequences(dst, p.Terminated)
	}
	if delays {
		for i := range p.Pending {
			dst = binary.AppendVarint(dst, p.Pending[i].Due)
		}
	}
	if reasons {
		for _, seq := range p.Terminated {
			dst = fields.AppendText(dst, p.Reasons[seq])
		}
	}
	if interruptions {
		for i := range p.Pending {
			dst = binary.AppendUvarint(dst, p.Pending[i].Interrupted)
		}
	}
	return dst
}

func appendSequences(dst []byte, seqs []uint64) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(seqs)))
	before := uint64(0)
	for _, seq := range seqs {
		dst = binary.AppendUvarint(dst, seq-before)
		before = seq
	}
	return dst
}

func readSequences(r *fields.Reader) (seqs []uint64) {
	seq := uint64(0)
	for range r.Count() {
		seq += r.Uvarint()
		seqs = append(seqs, seq)
	}
	return seqs
}

// ParseProgress decodes the output of AppendBinary. It fails with ErrMalformed.
func ParseProgress(data []byte) (Progress, error) {
	r := fields.NewReader(data)
	p := Progress{Delivered: readPosition(&r), AckFloor: readPosition(&r)}
	for _, list := range [...]*[]Outstanding{&p.Pending, &p.Exhausted} {
		before := uint64(0)
		for range r.Count() {
			o := Outstanding{Seq: before + r.Uvarint(), ConsumerSeq: r.Uvarint(), Time: r.Varint(), Deliveries: r.Uvarint()}
			*list = append(*list, o)
			before = o.Seq
		}
	}
	p.Next = r.Uvarint()
	p.Selected = readSequences(&r)
	if r.Len() > 0 {
		p.Terminated = readSequences(&r)
	}
	if r.Len() > 0 {
		for i := range p.Pending {
			p.Pending[i].Due = r.Varint()
		}
	}
	if r.Len() > 0 {
		for _, seq := range p.Terminated {
			p.SetReason(seq, string(r.Bytes()))
		}
	}
	if r.Len() > 0 {
		for i := range p.Pending {
			p.Pending[i].Interrupted = r.Uvarint()
		}
	}
	if !r.Done() {
		return Progress{}, fmt.Errorf("%w: progress of %d bytes", ErrMalformed, len(data))
	}
	return p, nil
}
