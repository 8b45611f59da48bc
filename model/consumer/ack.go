package consumer

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

// Delivery identifies one delivery, as the ack reply subject does.
type Delivery struct {
	// StreamSeq is the message, ConsumerSeq the delivery, Deliveries the delivery count.
	StreamSeq, ConsumerSeq, Deliveries uint64
}

// mayBeDelivered reports whether a message may have been delivered. Acknowledgements of other messages are not confirmed.
func (s *State) mayBeDelivered(seq uint64) bool {
	if s.skip.live > 0 {
		return seq <= s.delivered.Stream
	}
	return seq < s.cursor
}

// Redelivered reports whether a pending message has been delivered again since the delivery d.
func (s *State) Redelivered(d Delivery) bool {
	e := s.pending.find(d.StreamSeq)
	return e != nil && uint64(e.deliveries) > d.Deliveries
}

// Ack acknowledges a message, or with the ack policy "all" every message up to it. The message is not delivered again and is no longer
// owed, even if it had reached max_deliver. A late acknowledgement of an earlier delivery counts too. Result.Confirm is set, also for a
// repeated Ack, unless the message was never delivered. Under the ack policy "none", it confirms the deliveries up to d (unconfirmed.go).
func (s *State) Ack(b *Batch, d Delivery) {
	if s.policy.ack == jsapi.AckNone {
		s.confirm(b, d.ConsumerSeq)
	}
	s.result(b, s.acknowledge(b, d, true))
}

// Term ends a delivery like Ack, because the client cannot process it. The advisory is emitted even if the message is no longer pending,
// so that a termination just after the last ack wait is not lost.
func (s *State) Term(b *Batch, d Delivery, reason string) {
	reply := true
	switch e := s.pending.find(d.StreamSeq); {
	case e == nil && s.policy.deadLetters && s.exhausted.seqs.Contains(d.StreamSeq):
		// The message has no dead letter, so a late or repeated Term must not release the original.
	case e == nil || !s.policy.deadLetters:
		reply = s.acknowledge(b, d, false)
	case !e.phase.failed(): // it ends when its dead letter is stored
		before := s.urgency()
		s.pending.fail(e, terminated)
		if b.Rules.Has(rules.DeadLettersExplain) {
			s.pending.reasons.add(d.StreamSeq, shortReason(reason))
		}
		s.wake(b, before)
	}
	if s.policy.ack != jsapi.AckNone {
		e := b.Out.Add(effect.Terminated)
		e.Consumer, e.Seq, e.ConsumerSeq, e.Deliveries, e.Reason = s.id, d.StreamSeq, d.ConsumerSeq, d.Deliveries, reason
	}
	s.result(b, reply)
}

// acknowledge applies an Ack or Term and reports whether it is to be confirmed.
func (s *State) acknowledge(b *Batch, d Delivery, sample bool) (reply bool) {
	if s.policy.ack == jsapi.AckNone {
		// Such a consumer's clients do not acknowledge. The leader does, once it has sent the messages.
		s.ackSent(b, d.StreamSeq)
		return false
	}
	s.claim.applying(d.StreamSeq)
	kept := s.exhausted.remove(d.StreamSeq) // may predate a reset
	if !kept && !s.mayBeDelivered(d.StreamSeq) {
		return false
	}
	s.noteAck(b, d.StreamSeq)
	if kept {
		b.acked(d.StreamSeq)
	}
	before := s.urgency()
	switch s.policy.ack {
	case jsapi.AckAll:
		s.readerAt = max(s.readerAt, d.ConsumerSeq)
		s.ackThrough(b, d.StreamSeq)
	case jsapi.AckFlowControl:
		if d.ConsumerSeq <= s.floor.Consumer {
			return true // a response from before a reset, or from a client that has received nothing
		}
		s.ackThrough(b, d.StreamSeq)
	default:
		s.floor.Last = b.Time
		e := s.pending.find(d.StreamSeq)
		if e == nil {
			return true
		}
		if sample {
			s.sample(b, d, e)
		}
		s.finish(e)
		b.acked(d.StreamSeq)
	}
	s.wake(b, before)
	s.check()
	return true
}

// ackThrough acknowledges every pending message up to seq, in time proportional to their number.
func (s *State) ackThrough(b *Batch, seq uint64) {
	if seq <= s.floor.Stream {
		return
	}
	s.floor.Last = b.Time
	s.floor.Consumer = max(s.floor.Consumer, s.pending.ackThrough(b, seq))
	s.floor.Stream = min(seq, s.delivered.Stream)
	if s.pending.live == 0 {
		s.floor.Consumer, s.floor.Stream = s.delivered.Consumer, s.delivered.Stream
	}
}

// ackThrough acks the entries up to seq and returns the highest of their consumer sequences, or 0.
func (p *pendingSet) ackThrough(b *Batch, seq uint64) (cseq uint64) {
	for e := p.first(); e != nil && e.seq <= seq; e = p.first() {
		if cseq = e.cseq; e.seq < seq {
			b.Implied++
			b.Visits++
		}
		b.acked(e.seq)
		p.remove(e)
	}
	return cseq
}

// finish removes a pending entry.
func (s *State) finish(e *entry) { s.raiseFloor(s.pending.remove(e)) }

// raiseFloor follows a removal of pending entries. It advances the ack floor to the delivered position if none remains, or else to just
// below the first remaining one if the first was among them.
func (s *State) raiseFloor(wasFirst bool) {
	first := s.pending.first()
	switch {
	case first == nil:
		s.floor.Consumer, s.floor.Stream = s.delivered.Consumer, s.delivered.Stream
	case wasFirst:
		s.floor.Consumer = max(s.floor.Consumer, first.cseq-1)
		s.floor.Stream = max(s.floor.Stream, first.seq-1)
	}
	if first == nil || wasFirst {
		s.readerAt = max(s.readerAt, s.floor.Consumer) // max_ack_pending no longer counts these deliveries either
	}
}

// sample emits the ack metric for the configured share of messages. The choice is a hash of consumer and message, so all replicas agree.
func (s *State) sample(b *Batch, d Delivery, e *entry) {
	if s.policy.samplePercent == 0 || mix(s.id^mix(d.StreamSeq))%100 >= s.policy.samplePercent {
		return
	}
	out := b.Out.Add(effect.Acked)
	out.Consumer, out.Seq, out.ConsumerSeq, out.Deliveries = s.id, d.StreamSeq, d.ConsumerSeq, d.Deliveries
	out.Elapsed = max(b.Time-e.last, 0)
}

// Nak schedules the redelivery of a pending message after delay nanoseconds, unless it has reached max_deliver. It has no effect if the
// message is not pending, or if the consumer sequence is below the ack floor or was never assigned. It is confirmed either way.
func (s *State) Nak(b *Batch, d Delivery, delay int64) {
	s.result(b, d.StreamSeq != 0 && s.policy.ack != jsapi.AckNone)
	s.readerAt = max(s.readerAt, d.ConsumerSeq)
	e := s.pending.find(d.StreamSeq)
	if e == nil || e.phase.failed() || d.ConsumerSeq <= s.floor.Consumer || d.ConsumerSeq > s.delivered.Consumer {
		return
	}
	out := b.Out.Add(effect.Naked)
	out.Consumer, out.Seq, out.ConsumerSeq, out.Deliveries = s.id, d.StreamSeq, d.ConsumerSeq, d.Deliveries
	before := s.urgency()
	if delay <= 0 && s.policy.nakBacksOff && e.phase < queued && !s.policy.spent(e) {
		delay = s.policy.wait(e.attempts())
	}
	if delay > 0 {
		to := *e
		to.phase, to.deadline = delayed, addNanos(b.Time, delay)
		// After the ack wait the clock may have leapt since the delivery, and StepClock has to know on which side the delay began.
		if b.Rules.Has(rules.ClockCorrections) && b.Time > s.policy.deadline(e.last, e.attempts()) {
			to.last = b.Time
		}
		s.pending.update(e, to)
		return
	}
	if e.phase != queued {
		s.requeue(b, e, e.failedAt(b))
	}
	s.wake(b, before)
	s.check()
}

// RedeliversAtOnce reports whether a Nak without a delay queues a message that is outstanding.
func (s *State) RedeliversAtOnce(seq uint64) bool {
	e := s.pending.find(seq)
	if e == nil {
		e = &entry{deliveries: 1} // a delivery on credit, whose record is not applied yet
	}
	return !s.policy.nakBacksOff && !s.policy.spent(e)
}

// Progress restarts the ack wait of a pending message, unless that is already queued for redelivery.
func (s *State) Progress(b *Batch, d Delivery) {
	s.noteProgress(b, d.StreamSeq)
	s.result(b, d.StreamSeq != 0 && s.policy.ack != jsapi.AckNone)
	e := s.pending.find(d.StreamSeq)
	if e == nil || e.phase >= queued {
		return
	}
	to := *e
	to.phase, to.last = waiting, b.Time
	to.settled = false
	to.deadline = s.policy.deadline(b.Time, e.attempts())
	s.pending.update(e, to)
}

// Release undoes the latest delivery of a message, which no client received. The message is redelivered with the same delivery count. It
// has no effect if the message is not pending or has been redelivered since.
//
// Under the ack policy "none", it undoes the unconfirmed deliveries from d.ConsumerSeq on (unconfirmed.go).
func (s *State) Release(b *Batch, d Delivery) {
	s.result(b, false)
	if s.policy.ack == jsapi.AckNone {
		s.undoFrom(b, d.ConsumerSeq)
		return
	}
	e := s.pending.find(d.StreamSeq)
	if e == nil || e.phase.failed() || uint64(e.deliveries) != d.Deliveries || e.deliveries == 0 {
		return
	}
	before := s.urgency()
	to := *e
	to.deliveries--
	to.interrupted = uint16(min(uint32(to.interrupted), to.deliveries)) // an Expedite may have come first
	to.redeliveredAs = 0
	s.pending.update(e, to)
	s.requeue(b, e, atFront)
	s.wake(b, before)
	s.check()
}
