package consumer

// Deadline is the earliest time, in unix nanoseconds, at which a Tick would do something. It reports false when there is
// none.
func (s *State) Deadline() (int64, bool) {
	e := s.pending.nextDue()
	switch {
	case s.paused && (e == nil || s.rules.pauseUntil < e.deadline):
		return s.rules.pauseUntil, true
	case e != nil:
		return e.deadline, true
	}
	return 0, false
}

// Tick acts on the deadlines that the batch's time has reached, at most TickMax of them: messages whose ack wait or delay
// is over become due again, and those that have had their last delivery end with MaxDeliveries.
func (s *State) Tick(b *Batch) {
	before := s.urgency()
	s.resume(b)
	for range TickMax {
		e := s.pending.nextDue()
		if e == nil || e.deadline > b.Time {
			break
		}
		s.changed = true
		s.due(b, e)
	}
	s.wake(b, before)
	s.check()
}

// due makes a message due again, or ends it when it has had its last delivery or the filters no longer select it. A
// message whose deliveries are exhausted stays in the stream; the ack floor passes over it.
func (s *State) due(b *Batch, e *entry) {
	switch last := e.phase.failed() || s.rules.exhausted(uint64(e.deliveries)); {
	case last && !s.rules.deadLetters:
		s.giveUp(b, e, false)
	case e.phase.failed(): // it still waits for its dead letter
	case last:
		s.pending.park(e, exceeded)
	case !s.log.Matches(s.rules.filters, e.seq):
		s.finish(e)
	case s.pending.blocked(e.seq):
		s.pending.park(e, held)
	default:
		s.pending.park(e, queued)
	}
}
