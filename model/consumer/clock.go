package consumer

import "weir/model/deadline"

// StepClock corrects the ack waits and delays after a step of the stream's clock, in O(pending). A pause that the wrong time has ended
// holds again.
func (s *State) StepClock(b *Batch, step deadline.Step) {
	p := &s.pending
	for i := p.head; i < len(p.entries); i++ {
		if e := &p.entries[i]; e.phase != gone {
			p.hash ^= e.digest()
			if e.queuedByTime() {
				e.deadline = step.Time(e.deadline) // it is no wait, and must stay before those of later failures
			} else {
				e.deadline = step.Deadline(e.last, e.deadline)
			}
			e.last = min(step.Time(e.last), e.deadline)
			p.hash ^= e.digest()
		}
	}
	p.rebuildDeadlines()
	p.rebuildRedeliveries()

	s.delivered.Last = min(s.delivered.Last, step.Latest)
	s.floor.Last = min(s.floor.Last, step.Latest)
	if !s.paused && s.policy.pauseUntil > b.Time {
		s.pauseChanged(b)
	}
}
