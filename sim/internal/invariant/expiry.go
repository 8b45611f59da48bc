package invariant

import (
	"weir/model/deadline"
	"weir/model/stream"
)

// checkExpiry checks that a stream has a timer for the max_age of its first message. Without the timer no entry would expire the message,
// so replicas, twins and the oracle would all agree on keeping it. s may be nil.
func (m *Monitor) checkExpiry(at applied, s *stream.Machine) {
	// The TTL of a message can exempt it from max_age.
	if s == nil || s.Applied() != at.index || s.Config().MaxAge == 0 || s.Config().AllowMsgTTL {
		return
	}
	first, exists := s.Get(s.State().FirstSeq)
	if !exists || s.Spares(first.Seq) {
		return
	}

	ageStart := max(first.Time, s.EffectiveTime(first.Seq, first.Time))
	due := deadline.After(ageStart, int64(s.Config().MaxAge))
	if timer := s.Deadline(); timer == 0 || timer > due {
		m.checker.Violate("never-expires", "%s on node %d at index %d: message %d reaches max_age at %d, but the next timer is %d",
			s.Name(), m.Index, at.index, first.Seq, due, timer)
	}
}
