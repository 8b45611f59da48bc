package consumer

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
		s.requeue(b, e)
	}
	b.Visits += ran
	s.wake(b, before)
	s.check()
	return ran
}

// requeue queues a message for redelivery, unless it has reached max_deliver or the filters no longer select it. An exhausted message stays in
// the stream, but the ack floor passes it.
func (s *State) requeue(b *Batch, e *entry) {
	s.outcomes.failed(b, e)
	switch last := e.phase.failed() || s.policy.exhausted(uint64(e.deliveries)); {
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
		s.pending.park(e, queued)
	}
}
