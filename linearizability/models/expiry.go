package models

import (
	"math"

	"weir/linearizability/history"
)

// This file has the rules for when a message may leave without a request: by max_age, max_bytes, its TTL or an ack. From that time on the
// message is due. No rule says by when it must have left, so the model does not notice a message that stays too long.

// always is earlier than any time of a history.
const always = math.MinInt64

// expiry returns the time at which a message becomes due, or history.Never.
func (s *State) expiry(m *message) int64 {
	if s.limits.ExpiresAnyTime || m.seq <= s.overflow || m.displaced {
		return always
	}
	expiry, assumed := s.assumedExpiry(m)
	if !assumed {
		expiry = min(m.reaches(s.limits.MaxAge), m.reaches(m.TTL))
	}
	if acked, found := s.limits.Hindsight.Acked[m.seq]; found {
		return min(expiry, acked)
	}
	return expiry
}

// reaches returns the earliest time at which a server can take a message to have an age. For the age 0 it returns history.Never.
func (m *message) reaches(age int64) int64 {
	stored := m.Call - m.ClockError
	if age <= 0 || max(stored, 0) >= history.Never-age {
		return history.Never
	}
	return stored + age
}

func (s *State) acksRemove() bool { return s.limits.Hindsight.Acked != nil }

func (s *State) mayBeGone(m *message, by int64) bool {
	expiry := s.expiry(m)
	return expiry != history.Never && expiry <= by
}

// stays reports whether a message cannot be gone when an operation takes effect.
func (s *State) stays(r *history.Record, m *message) bool {
	storedByIt := m.Record == r || r.Batch != nil && m.seq > s.beforeBatch
	if !storedByIt || m.displaced {
		return !s.mayBeGone(m, s.now)
	}
	// No time passes within a publish. But a stream with interest retention does not even store a message that nobody wants, which a
	// history expresses as a TTL.
	mayBeUnwanted := s.acksRemove() && !s.limits.WorkQueue && m.TTL != 0
	return !mayBeUnwanted || !s.mayBeGone(m, s.now)
}

// expire removes a message before an operation, with the older ones that cannot outlast it. It reports whether all of them may be gone.
func (s *State) expire(r *history.Record, m *message) bool {
	leaving := []*message{m}
	if !s.limits.ExpiresOutOfOrder {
		leaving = s.allButLast(0, "", m.seq+1)
	}
	for _, m := range leaving {
		if s.stays(r, m) || !s.hideFromBatch(m) {
			return false
		}
		s.notBefore = max(s.notBefore, s.expiry(m))
		s.removeSingle(m)
	}
	return true
}

// hideFromBatch reports whether the members that an open batch has stored so far are right without a message, and corrects their totals.
// Nothing expires during a batch, so a message that is gone for one member was already gone for the earlier members.
func (s *State) hideFromBatch(gone *message) bool {
	if s.batch.Seq == 0 || gone.seq > s.beforeBatch {
		return true
	}
	if s.limits.ExpiresOutOfOrder {
		return true // The message leaves alone, so the members on other subjects are not affected.
	}
	if s.oldestExpected != 0 && gone.seq >= s.oldestExpected {
		return false // The expected message would have expired too, even if the batch has replaced it since.
	}

	next := s.nextOnSubject(gone)
	seenByMember := next.sequence() > s.beforeBatch
	return !seenByMember || s.restartCounter(next)
}

// noteFullness advances s.overflow past the messages for which max_bytes may leave no room. That includes a new message which is too
// large by itself: a server acknowledges it, and removes it at once.
func (s *State) noteFullness() {
	for s.bytes > uint64(s.limits.MaxBytes) {
		oldest := s.firstAbove(s.overflow)
		s.bytes -= s.size(oldest)
		s.overflow = oldest.seq
	}
}

// size returns at least what a message counts against max_bytes, and 0 without that limit.
func (s *State) size(m *message) uint64 {
	if m.Bytes <= 0 || s.limits.MaxBytes == 0 {
		return uint64(s.limits.MaxBytes)
	}
	return uint64(m.Bytes)
}
