package consumer

// CopiedMax bounds the messages that one AckCopied acks.
const CopiedMax = 4096

// AckCopied acknowledges every message up to seq, delivered or not, because the stream that copies through this consumer has stored them.
// If Result.Confirm is not set, the work was cut short and the command must be repeated.
func (s *State) AckCopied(b *Batch, seq uint64) {
	s.claim.applying(seq)
	seq = min(seq, s.log.Last())
	before := s.urgency()
	s.floor.Consumer = max(s.floor.Consumer, s.pending.ackThrough(b, seq))
	s.floor.Stream = max(s.floor.Stream, min(seq, s.delivered.Stream))
	done := s.ackUndelivered(b, seq)
	if s.pending.live == 0 {
		s.floor.Consumer, s.floor.Stream = s.delivered.Consumer, s.delivered.Stream
	}
	s.floor.Last = b.Time
	s.result(b, done)
	s.wake(b, before)
	s.check()
}

// ackUndelivered acknowledges undelivered messages up to seq, and reports whether it got through all of them.
func (s *State) ackUndelivered(b *Batch, seq uint64) (done bool) {
	for budget := b.Scale.Of(CopiedMax); budget > 0; budget-- {
		at, found := s.skip.first()
		if !found {
			at, found = s.log.Next(s.policy.filters, s.cursor, ScanMax)
		}
		if !found && at <= seq { // the search ran out of budget
			s.cursor = max(s.cursor, at)
			continue
		}
		if at > seq {
			if s.skip.live == 0 {
				s.cursor = max(s.cursor, seq+1)
			}
			return true
		}
		b.acked(at)
		s.numPending--
		s.delivered.Consumer++
		s.delivered.Stream, s.delivered.Last = at, b.Time
		if !s.skip.remove(at) {
			s.cursor = at + 1
		}
	}
	return false
}
