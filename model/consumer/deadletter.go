package consumer

import (
	"slices"
	"strings"

	"weir/model/effect"
	"weir/model/header"
	"weir/model/rules"
)

// A consumer with a dead-letter subject gives a message up only in the log entry that stores its copy. State machines have no payloads,
// so the leader reads the message before it records the last failure. The copy follows a Term or Nak in the same entry. After a
// timeout, the copy itself is the record of the failure.
//
// If the leader cannot supply the copy, it records the failure alone. The message then stays pending, and is never delivered again, until
// the copy follows. That may need storage which only further deliveries can free, so a failed message blocks neither its subject nor a
// place under max_ack_pending.

// inFlight returns the number of messages that count against max_ack_pending.
func (s *State) inFlight() int {
	if s.options.FailedBlock {
		return s.pending.live
	}
	return s.pending.live - int(min(s.pending.failed.Len(), FailedMax))
}

// SetFailedBlock changes Options.FailedBlock. It costs O(pending).
func (s *State) SetFailedBlock(block bool) {
	s.options.FailedBlock = block
	s.rebuildChains()
}

// fail moves an entry to a phase in which it waits for its dead letter.
func (p *pendingSet) fail(e *entry, in phase) {
	p.park(e, in)
	if p.chains != nil && !p.chains.failedBlock {
		p.unchain(e.seq)
	}
}

// Failure describes a message that waits for its dead letter.
type Failure struct {
	// Seq is the sequence of the message, Deliveries its delivery count.
	Seq, Deliveries uint64
	// Subject is the subject of the message, Consumer the name of the consumer.
	Subject, Consumer string
	// Terminated is set if a client terminated the message; otherwise it reached max_deliver.
	Terminated bool
	// TermReason is the text that the client gave with its Term, or "".
	TermReason string
}

// Failures tells which messages of a consumer need dead letters. It is a read-only view of the State.
type Failures struct {
	policy  *policy
	pending *pendingSet
	state   *State
}

// Failures returns the view of the consumer's failed messages.
func (s *State) Failures() Failures { return Failures{&s.policy, &s.pending, s} }

// Enabled reports whether the consumer has a dead-letter subject.
func (f Failures) Enabled() bool { return f.policy.deadLetters }

// Next returns the first message at or after seq that waits for its dead letter.
func (f Failures) Next(seq uint64) (Failure, bool) {
	if f.pending.failed.Len() == 0 {
		return Failure{}, false
	}
	seq, ok := f.pending.failed.Next(seq)
	if !ok {
		return Failure{}, false
	}
	return f.Of(seq, 0)
}

// Of returns the failure of a message that waits for its dead letter, or whose last delivery has timed out by now.
func (f Failures) Of(seq uint64, now int64) (Failure, bool) {
	e := f.pending.find(seq)
	if e == nil || !e.phase.failed() && !f.policy.timedOutFinally(e, now) {
		return Failure{}, false
	}
	meta, _ := f.state.log.Meta(seq)
	return Failure{
		Seq: seq, Subject: meta.Subject, Consumer: f.state.name, Deliveries: uint64(e.deliveries),
		Terminated: e.phase == terminated, TermReason: f.pending.reasons.of(seq),
	}, true
}

func (r *policy) timedOutFinally(e *entry, now int64) bool {
	return r.deadLetters && e.phase < queued && e.deadline <= now && r.spent(e)
}

// FinalTimeouts returns up to limit messages that need a dead letter because their last delivery has timed out by now, in ascending
// order. The result is empty as long as TickToFailure has earlier timers to run. It examines at most TickMax timers.
func (f Failures) FinalTimeouts(now int64, limit int) (seqs []uint64) {
	if e := f.pending.nextDue(); e == nil || !f.policy.timedOutFinally(e, now) {
		return nil
	}
	// Taking the earliest timers leaves their hints at the top of the heap, where nextDue drops them once the letters are stored. Anywhere
	// else they would pile up and use the budget of every later call.
	timers := &f.pending.deadlines
	taken := make([]hint, 0, 16)
	for len(taken) < TickMax && len(seqs) < limit && timers.len() > 0 && timers.top().at <= now {
		h := timers.top()
		timers.pop()
		taken = append(taken, h)
		if e := f.pending.find(h.seq); e != nil && f.policy.timedOutFinally(e, now) {
			seqs = append(seqs, h.seq)
		}
	}
	for _, h := range taken {
		timers.push(h)
	}
	slices.Sort(seqs)
	return slices.Compact(seqs) // the heap may hold outdated hints too
}

// Final reports whether a message would need a dead letter after a Term, or else after a Nak without a delay.
func (f Failures) Final(d Delivery, term bool) bool {
	if !f.policy.deadLetters {
		return false
	}
	e := f.pending.find(d.StreamSeq)
	if e == nil {
		// The record of a delivery on credit may not be applied yet, but it precedes the Term in the log.
		return term && d.ConsumerSeq > f.state.delivered.Consumer && d.ConsumerSeq <= f.state.creditLimit
	}
	if e.phase.failed() {
		return false
	}
	return term || f.policy.spent(e) && d.ConsumerSeq > f.state.floor.Consumer && d.ConsumerSeq <= f.state.delivered.Consumer
}

// DeadLetterHeader returns the header of the dead letter of a message whose own header is original. Fields that instruct the
// server (rollup, TTL, schedules, the message id) are left out, since they must not act a second time.
func (f Failure) DeadLetterHeader(original []byte, version rules.Version) []byte {
	reason := header.DeadLetterMaxDeliver
	if f.Terminated {
		reason = header.DeadLetterTerminated
	}
	// The server's fields come first, so that a malformed original cannot hide them.
	hdr := header.AppendField(header.AppendStart(nil), header.DeadLetterSubject, f.Subject)
	hdr = header.AppendUintField(hdr, header.DeadLetterSequence, f.Seq)
	hdr = header.AppendField(hdr, header.DeadLetterConsumer, f.Consumer)
	hdr = header.AppendUintField(hdr, header.DeadLetterDeliveries, f.Deliveries)
	hdr = header.AppendField(hdr, header.DeadLetterReason, reason)
	own := header.Without(original,
		header.DeadLetterSubject, header.DeadLetterSequence, header.DeadLetterConsumer, header.DeadLetterDeliveries, header.DeadLetterReason)
	if version.Has(rules.DeadLettersExplain) {
		hdr = appendClientText(hdr, header.DeadLetterMsgID, string(header.Get(original, header.MsgID)))
		hdr = appendClientText(hdr, header.DeadLetterTermReason, f.TermReason)
		own = header.Without(own, header.DeadLetterMsgID, header.DeadLetterTermReason)
	}
	own = header.DeletePrefix(header.DeletePrefix(own, header.ServerPrefix), header.DeadLetterPrefix)
	for name, value := range header.Fields(own) {
		hdr = header.AppendField(hdr, string(name), string(value))
	}
	return header.AppendEnd(hdr)
}

// appendClientText appends a field with a text that a client has chosen, unless that is empty. Line breaks become spaces, because they
// would let the text add fields of its own.
func appendClientText(hdr []byte, name, text string) []byte {
	if text == "" {
		return hdr
	}
	return header.AppendField(hdr, name, strings.ReplaceAll(strings.ReplaceAll(text, "\r", " "), "\n", " "))
}

// GiveUp ends a message that Failures.Of returned. If its dead letter is stored, the message counts as acknowledged. Otherwise
// the consumer still owes it, like any message that reached max_deliver, so that the stream keeps it.
func (s *State) GiveUp(b *Batch, f Failure, stored bool) {
	before := s.urgency()
	s.giveUp(b, s.pending.find(f.Seq), stored)
	s.wake(b, before)
	s.check()
}

func (s *State) giveUp(b *Batch, e *entry, stored bool) {
	if e.phase != terminated { // Term has reported it
		out := b.Out.Add(effect.MaxDeliveries)
		out.Consumer, out.Seq, out.Deliveries = s.id, e.seq, uint64(e.deliveries)
	}
	if !stored {
		s.outcomes.GivenUp.Add(1, b.Time)
	}
	if stored {
		b.acked(e.seq)
	} else if b.Rules.Has(rules.ExhaustedRemembered) {
		s.exhausted.add(e.seq)
	}
	s.finish(e)
}
