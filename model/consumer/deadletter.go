package consumer

import (
	"weir/model/effect"
	"weir/model/header"
)

// A consumer with a dead-letter subject gives a message up only in the log entry that stores its copy. State machines have no
// payloads, so a message that failed for the last time stays pending, and is never delivered again, until the leader has read it and
// proposed the copy. A leader that fails meanwhile leaves that to the next one.
//
// The copy may have to wait for storage that only further deliveries can free. A failed message therefore blocks neither its subject
// nor a place under max_ack_pending.

// inFlight returns the number of messages that count against max_ack_pending.
func (s *State) inFlight() int { return s.pending.live - int(min(s.pending.failed.Len(), FailedMax)) }

// fail moves an entry to a phase in which it waits for its dead letter.
func (p *pendingSet) fail(e *entry, in phase) {
	p.park(e, in)
	if p.chains != nil {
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
}

// NextFailure returns the first message at or after seq that waits for its dead letter.
func (s *State) NextFailure(seq uint64) (Failure, bool) {
	if s.pending.failed.Len() == 0 {
		return Failure{}, false
	}
	seq, ok := s.pending.failed.Next(seq)
	if !ok {
		return Failure{}, false
	}
	e := s.pending.find(seq)
	meta, _ := s.log.Meta(seq)
	return Failure{Seq: seq, Subject: meta.Subject, Consumer: s.name, Deliveries: uint64(e.deliveries), Terminated: e.phase == terminated}, true
}

// DeadLetterHeader returns the header of the dead letter of a message whose own header is original. Fields that instruct the
// server (rollup, TTL, schedules, the message id) are left out, since they must not act a second time.
func (f Failure) DeadLetterHeader(original []byte) []byte {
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
	own = header.DeletePrefix(header.DeletePrefix(own, header.ServerPrefix), header.DeadLetterPrefix)
	for name, value := range header.Fields(own) {
		hdr = header.AppendField(hdr, string(name), string(value))
	}
	return header.AppendEnd(hdr)
}

// GiveUp ends a message that NextFailure returned. If its dead letter is stored, the message counts as acknowledged. Otherwise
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
	if stored {
		b.settled(e.seq)
	} else {
		s.exhausted.add(e.seq)
	}
	s.finish(e)
}
