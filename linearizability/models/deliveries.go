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
	Superseded map[uint64]int64
}

// delivers reports whether the stream holds the message of a delivery, and whether its consumer wants that message.
func (s *State) delivers(r *history.Record) bool {
	m := s.at(r.Seq)
	holds := m != nil && (r.Value == 0 || r.Value == m.ID) && (r.Subject == "" || r.Subject == m.Subject)
	return holds && (r.Via == nil || selects(r.Via.Filter, m) && !s.outdated(r, m))
}

// outdated reports whether a consumer that begins with the last values has found a newer message on the subject of m.
func (s *State) outdated(r *history.Record, m *message) bool {
	if !r.Via.LastPerSubject {
		return false
	}
	newer := s.nextOnSubject(m)
	return newer != nil && newer.Return < r.Via.CreatedAfter && !s.mayBeGone(newer, r.Return)
}

// continuesWatch reports whether a watch has moved forward without skipping a message, and has counted the pending ones.
func (s *State) continuesWatch(r *history.Record) bool {
	return r.At < r.Seq && r.Seq <= s.last && s.skippedBy(r) == nil && s.countsPending(r)
}

// owes reports whether a watch has no reason to leave out a message of its filter.
func (s *State) owes(watch *history.Record, m *message) bool {
	superseded, known := s.limits.Hindsight.Superseded[m.seq]
	mayBeOutdated := watch.Via.LastPerSubject && (!known || superseded <= watch.Via.CreatedBy)
	return !mayBeOutdated && !s.mayBeGone(m, watch.Return)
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

// pendingChecked is the highest count of pending messages that is checked. Clients act on the small ones, which say that a watch has
// caught up, and recounting the rest of a stream for each message of a replay would take quadratic time.
const pendingChecked = 16

// countsPending checks only bounds, because a count may include copies of overwritten messages.
func (s *State) countsPending(watch *history.Record) bool {
	return watch.Messages > pendingChecked || watch.Messages <= s.last-watch.Seq && watch.Messages >= s.initialValuesLeft(watch)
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
