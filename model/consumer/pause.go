package consumer

import "weir/model/effect"

// Paused reports whether deliveries and redeliveries are suspended. Acknowledgements and ack waits continue. A pause ends with a Tick, and
// so at the same entry on every replica.
func (s *State) Paused() bool { return s.paused }

// pauseChanged applies and reports a pause_until that is new or has elapsed.
func (s *State) pauseChanged(b *Batch) {
	wasPaused := s.paused
	s.paused = s.policy.pauseUntil > b.Time
	if wasPaused && !s.paused {
		s.outcomes.Resumed = b.Time
	}
	s.ReportPause(b)
}

// resume ends a pause that has elapsed.
func (s *State) resume(b *Batch) {
	if s.paused && s.policy.pauseUntil <= b.Time {
		s.pauseChanged(b)
	}
}

// ReportPause emits PauseChanged.
func (s *State) ReportPause(b *Batch) {
	e := b.Out.Add(effect.PauseChanged)
	e.Consumer, e.Paused, e.PauseUntil = s.id, s.paused, s.policy.pauseUntil
}
