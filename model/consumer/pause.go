package consumer

import "weir/model/effect"

// Paused reports whether the consumer hands out nothing, new or again, because it is paused. Acknowledgements and ack waits
// go on. A pause ends with the first Tick whose time has reached the end of it, so at the same entry on every replica.
func (s *State) Paused() bool { return s.paused }

// pauseChanged begins or ends the pause after the configuration has got another pause_until, and reports it.
func (s *State) pauseChanged(b *Batch) {
	s.paused = s.rules.pauseUntil > b.Time
	s.ReportPause(b)
}

// resume ends a pause whose time is over.
func (s *State) resume(b *Batch) {
	if s.paused && s.rules.pauseUntil <= b.Time {
		s.paused, s.changed = false, true
		s.ReportPause(b)
	}
}

// ReportPause tells whether the consumer is paused, and until when.
func (s *State) ReportPause(b *Batch) {
	e := b.Out.Add(effect.PauseChanged)
	e.Consumer, e.Paused, e.PauseUntil = s.id, s.paused, s.rules.pauseUntil
}
