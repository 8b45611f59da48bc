package consumer

import (
	"math"
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
)

// Reset restarts delivery at seq, or after the ack floor if seq is 0, and returns that sequence. It clears the pending messages, delivery
// counts and activity times, and restarts the consumer sequence. seq must not precede a configured start sequence or time, and must be 0
// for the policies last, new and last_per_subject. It costs O(pending).
func (s *State) Reset(b *Batch, seq uint64) (uint64, *jsapi.Error) {
	if refused := s.CheckReset(seq); refused != nil {
		return 0, refused
	}
	if seq == 0 {
		seq = s.floor.Stream + 1
	} else {
		s.outcomes.firstNew = s.log.Last() + 1
	}
	before := s.urgency()
	onePerSubject := s.log.OnePerSubject()
	if !b.Rules.Has(rules.ResetAsksStream) {
		onePerSubject = s.options.OnePerSubject
	}
	if s.config.DeliverPolicy == jsapi.DeliverLastPerSubject && !onePerSubject {
		// Messages that were skipped at creation stay skipped. Only the pending ones are delivered again.
		s.skip = newSkipList(s.undelivered())
	} else {
		// Every message from there on is delivered, so no skip list is needed.
		s.cursor, s.skip = max(seq, s.log.First()), skipList{}
	}
	s.pending.clear()
	s.exhausted.dropRange(b, s.cursor, math.MaxUint64, s.remainders.exhausted()) // earlier ones are not redelivered, and stay owed
	s.unsent, s.creditLimit = 0, 0
	s.unconfirmed = unconfirmed{}
	s.outlets.after, s.readerAt = 0, 0
	s.delivered, s.floor = Position{Stream: seq - 1}, Position{Stream: seq - 1}
	s.numPending = uint64(s.skip.live) + s.log.Count(s.policy.filters, s.cursor)
	s.wake(b, before)
	s.check()
	return seq, nil
}

// Restart moves the consumer to first, where its empty stream has restarted its sequences. The consumer sequence continues; that
// of a consumer through which another stream copies skips one.
func (s *State) Restart(b *Batch, first uint64) {
	before := s.urgency()
	s.pending.clear()
	s.exhausted.clear()
	s.cursor, s.skip, s.unsent, s.numPending = first, skipList{}, 0, 0
	s.unconfirmed = unconfirmed{}
	s.delivered.Stream = first - 1
	s.delivered.Consumer += s.Credit() // what was sent on it is gone, and its record must not take the new messages for it
	s.restarts++
	s.outcomes.firstNew = first
	if c := s.config; b.Rules.Has(rules.RestartBreaksCopyConsumers) && (c.Direct || c.AckPolicy == jsapi.AckFlowControl) {
		// A copy in another account or domain takes the gap for a lost delivery. It connects again, and so learns the new identity.
		s.delivered.Consumer++
	}
	s.floor = Position{Consumer: s.delivered.Consumer, Stream: first - 1, Last: s.floor.Last}
	s.wake(b, before)
	s.check()
}

// CheckReset validates the target of a Reset. The error texts are those of nats-server.
func (s *State) CheckReset(seq uint64) *jsapi.Error {
	if seq == 0 {
		return nil
	}
	switch s.config.DeliverPolicy {
	case jsapi.DeliverAll:
		return nil
	case jsapi.DeliverByStartSequence:
		if seq < s.config.OptStartSeq {
			return jsapi.CodeConsumerInvalidReset.With("below start seq")
		}
		return nil
	case jsapi.DeliverByStartTime:
		if s.config.OptStartTime != nil && seq < s.log.SeqAtTime(int64(*s.config.OptStartTime)) {
			return jsapi.CodeConsumerInvalidReset.With("below start time")
		}
		return nil
	}
	return jsapi.CodeConsumerInvalidReset.With("not allowed")
}

// undelivered returns the pending messages that still match and the rest of the skip list, in ascending order.
func (s *State) undelivered() []uint64 {
	var seqs []uint64
	for i := s.pending.head; i < len(s.pending.entries); i++ {
		if e := &s.pending.entries[i]; e.phase != gone && s.log.Matches(s.policy.filters, e.seq) {
			seqs = append(seqs, e.seq)
		}
	}
	seqs = s.skip.all(seqs)
	slices.Sort(seqs)
	return seqs
}
