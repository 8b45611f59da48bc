package models

import "weir/linearizability/history"

// A consumer is no linearizable queue: it may choose a message long before a client asks, and may deliver it again. So the model has no
// consumers. A delivery is a read of the stream, at some moment between the creation of its consumer and its own arrival.
//
// The delivery of a watch is two reads: a Deliver, and a Watch for the claim that nothing was skipped. Each has its own moment, because a
// server may deliver its copy of an overwritten message, and yet skip one that was removed later.

// Hindsight holds times that follow from a history as a whole, by the sequences of the messages.
type Hindsight struct {
	// Acked is when the first ack of a message was sent. It is nil unless acks remove messages.
	Acked map[uint64]int64
	// Superseded is the earliest time at which a newer message can have been stored on the same subject, or history.Never.
	// The model uses it only without StoredFrom, and lets a watch of last values skip a message that has no entry.
	Superseded map[uint64]int64
	// StoredFrom is the earliest time at which each sequence can have been assigned. Its last element also holds for all later sequences.
	// Only watches need it.
	StoredFrom []int64
	// Expiry, unless it is nil, says when each message may leave, in place of its age and its TTL. One without an entry may leave at once.
	Expiry map[uint64]int64
}

// delivers reports whether the stream holds the message of a delivery, and whether its consumer wants that message.
func (s *State) delivers(r *history.Record) bool {
	m := s.at(r.Seq)
	holds := m != nil && (r.Value == 0 || r.Value == m.ID) && (r.Subject == "" || r.Subject == m.Subject)
	return holds && (r.Via == nil || selects(r.Via.Filter, m) && !s.outdated(r, m))
}

// outdated reports whether a message is too old for the deliver policy of a consumer.
func (s *State) outdated(r *history.Record, m *message) bool {
	if !r.Via.LastPerSubject {
		return r.Via.UpdatesOnly && m.Return < r.Via.CreatedAfter
	}
	for newer := s.nextOnSubject(m); newer != nil && newer.Call < r.Via.CreatedAfter; newer = s.nextOnSubject(newer) {
		s.work.Visits++
		if newer.Return < r.Via.CreatedAfter && !s.mayBeGone(newer, r.Return) {
			return true
		}
	}
	return false
}

// continuesWatch reports whether a watch has moved forward without skipping a message, and has counted the pending ones.
func (s *State) continuesWatch(r *history.Record) bool {
	return r.At < r.Seq && r.Seq <= s.last && s.skippedBy(r) == nil && s.countsPending(r)
}

// owes reports whether a watch has no reason to leave out a message of its filter.
func (s *State) owes(watch *history.Record, m *message) bool {
	switch c := watch.Via; {
	case s.mayBeGone(m, watch.Return):
		// The claim of a watch changes nothing and only becomes easier to meet, so its moment may as well be its return.
		return false
	case c.LastPerSubject:
		superseded := s.supersededFrom(m)
		return superseded == history.Never || superseded > c.CreatedBy
	case c.UpdatesOnly && watch.At == 0:
		return s.storedFrom(m) > c.CreatedBy
	default:
		return true
	}
}

// storedFrom returns the earliest time at which a message can have been stored.
func (s *State) storedFrom(m *message) int64 {
	times := s.limits.Hindsight.StoredFrom
	if len(times) == 0 {
		return m.Call
	}
	return max(m.Call, times[min(m.seq, uint64(len(times)-1))])
}

// supersededFrom returns the earliest time at which a newer message can have been stored on the subject of m, or history.Never. It goes by
// the state, so a publish without an answer counts only in the orders in which it has taken effect.
func (s *State) supersededFrom(m *message) int64 {
	if h := s.limits.Hindsight; h.StoredFrom == nil {
		if superseded, known := h.Superseded[m.seq]; known {
			return superseded
		}
		return always
	}
	if newer := s.nextOnSubject(m); newer != nil {
		return min(m.superseded, s.storedFrom(newer))
	}
	return m.superseded
}

// removeSingle removes a message although older ones of its subject may stay. A watch that was created meanwhile still leaves those out.
func (s *State) removeSingle(m *message) {
	s.remove(m)
	if s.limits.Hindsight.StoredFrom == nil {
		return
	}
	if older := s.previousOnSubject(m); older != nil && older.superseded == history.Never {
		marked := *older
		marked.superseded = s.storedFrom(m)
		s.replace(&marked)
	}
}

// skippedBy returns a message that a watch should have delivered since its previous one, or nil.
func (s *State) skippedBy(watch *history.Record) *message {
	for m := range s.above(watch.At, watch.Via.Filter) {
		if m.seq >= watch.Seq {
			break
		}
		if s.owes(watch, m) {
			return m
		}
	}
	return nil
}

// pendingRecounted is the highest number of pending messages that is always compared with the initial values that a watch still owes.
// Clients act on the small numbers, which say that a watch has caught up. To recount the rest of a long stream for each message of a replay
// would take quadratic time.
const pendingRecounted = 16

// countsPending checks only bounds, because a count may include copies of overwritten messages.
func (s *State) countsPending(watch *history.Record) bool {
	if watch.Messages == history.NotRecorded {
		return true
	}
	if watch.Messages > s.last-watch.Seq {
		return false
	}

	_, _, all := s.candidates(watch.Via.Filter, 0)
	_, _, passed := s.candidates(watch.Via.Filter, watch.Seq+1)
	switch later := all - passed; {
	case watch.Messages >= uint64(later):
		return true
	case watch.Messages > pendingRecounted && later > recounted:
		s.work.reached.Pending = true
		return true
	default:
		return watch.Messages >= s.initialValuesLeft(watch)
	}
}

// initialValuesLeft counts the messages that a watch still owes of those that are older than itself.
func (s *State) initialValuesLeft(watch *history.Record) (n uint64) {
	for m := range s.above(watch.Seq, watch.Via.Filter) {
		if m.Return < watch.Via.CreatedAfter && s.owes(watch, m) {
			n++
		}
	}
	return n
}
