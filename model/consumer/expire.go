package consumer

import "weir/model/rules"

// Deadline returns when Tick should be called next, in Unix nanoseconds, or false if there is no timer.
func (s *State) Deadline() (int64, bool) {
	e := s.pending.nextDue()
	switch {
	case s.paused && (e == nil || s.policy.pauseUntil < e.deadline):
		return s.policy.pauseUntil, true
	case e != nil:
		return e.deadline, true
	}
	return 0, false
}

// LatestDeadline returns when the last ack wait or NAK delay of the pending messages ends or has ended, in Unix nanoseconds, or 0 if there
// is none. It costs O(pending).
func (s *State) LatestDeadline() (latest int64) {
	for _, e := range s.pending.entries[s.pending.head:] {
		if e.phase == gone {
			continue
		}
		for _, at := range [...]int64{e.deadline, s.policy.deadline(e.last, e.attempts())} {
			if at != never {
				latest = max(latest, at)
			}
		}
	}
	return latest
}

// Tick runs up to TickMax timers that are due. A message whose ack wait or NAK delay has elapsed is queued for redelivery, or given up if
// it has reached max_deliver. It returns how much of TickMax it has used.
func (s *State) Tick(b *Batch) (ran uint64) {
	before := s.urgency()
	s.resume(b)
	for ; ran < uint64(b.Scale.Of(TickMax)); ran++ {
		e := s.pending.nextDue()
		if e == nil || e.deadline > b.Time || b.ToFailure && s.policy.timedOutFinally(e, b.Time) {
			break
		}
		if e.postponed() {
			ran += TickMax/GiveUpMax - 1
		}
		s.requeue(b, e, e.failedAt(b))
	}
	b.Visits += ran
	s.wake(b, before)
	s.check()
	return ran
}

// failedAt returns when a message became due that has timed out, or is being refused.
func (e *entry) failedAt(b *Batch) int64 {
	if !b.Rules.Has(rules.RedeliveryInDueOrder) {
		return atFront
	}
	return max(min(e.deadline, b.Time), e.last)
}

// requeue queues a message for redelivery, unless it has reached max_deliver or the filters no longer select it. An exhausted message stays in
// the stream, but the ack floor passes it.
func (s *State) requeue(b *Batch, e *entry, due int64) {
	s.outcomes.failed(b, e)
	switch last := e.phase.failed() || s.policy.spent(e); {
	case last && !s.policy.deadLetters:
		s.giveUp(b, e, false)
	case e.phase.failed(): // it still waits for its dead letter
	case last:
		s.pending.fail(e, exceeded)
	case !s.log.Matches(s.policy.filters, e.seq):
		s.finish(e)
	case s.pending.blocked(e.seq):
		s.pending.park(e, held)
	default:
		s.pending.enqueue(e, due)
	}
}
