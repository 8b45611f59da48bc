package models

import (
	"strings"

	"weir/linearizability/history"
)

// This file has the allowances for a history that may lack publishes or TTLs. Package check searches such a history a second time, with
// made-up publishes for the sequences that have no writer, and with weaker assumptions about expiry. A complete history needs none of this.

// UnknownSubject begins the made-up subject of a message whose publish was not recorded. No real subject has a space. With
// Limits.StaysExpired, a purge of any subject may count such a message.
const UnknownSubject = "gap "

// countsUnknown reports whether messages with unknown subjects can explain that a purge counts more than the model's n messages.
func (s *State) countsUnknown(purge *history.Record, n int) bool {
	if !s.limits.StaysExpired || purge.Subject == "" || purge.Messages < uint64(n) {
		return false
	}

	var most uint64
	for _, m := range s.allButLast(0, "", purge.At) {
		if strings.HasPrefix(m.Subject, UnknownSubject) || Covers(purge.Subject, m.Subject) {
			most++
		}
	}
	return purge.Messages <= most-min(purge.Keep, most)
}

// assumedExpiry returns the time that Hindsight.Expiry has for a message, and whether that field is in use.
func (s *State) assumedExpiry(m *message) (int64, bool) {
	times := s.limits.Hindsight.Expiry
	if expiry, found := times[m.seq]; found {
		return expiry, true
	}
	return m.Call, times != nil
}

// assumedInOrder reports whether the messages of a filter expire oldest first, although those of the stream do not.
func (s *State) assumedInOrder(filter string) bool {
	return s.limits.SubjectsInOrder && filter != "" && !hasWildcard(filter)
}

// assumedGoneWith returns the older messages that must have expired too, if an operation has missed a message.
func (s *State) assumedGoneWith(r *history.Record, missed *message) []*message {
	namesLast := r.Kind == history.GetLast || r.Kind == history.Publish
	if s.limits.SubjectsInOrder || s.limits.LastInOrder && namesLast {
		return s.allButLast(0, missed.Subject, missed.seq)
	}
	return nil
}

// shownBy reports whether an info names a message as the first, or names one that cannot outlast it.
func (s *State) shownBy(r *history.Record, m *message) bool {
	if r.Kind != history.Info || !s.limits.SubjectsInOrder {
		return r.Kind == history.Info && r.First == m.seq
	}
	first := s.at(r.First)
	return first != nil && first.Subject == m.Subject
}
