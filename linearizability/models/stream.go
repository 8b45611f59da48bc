package models

import "weir/linearizability/history"

// This file is the specification of a stream: what one server with one copy of the data, which takes one request at a time, may answer.
// It shares no code with the server. expiry.go adds the messages that leave without a request.

// Limits are the rules of a stream that its model needs.
type Limits struct {
	// MaxMsgs and MaxMsgsPerSubject remove the oldest messages; 0 is no limit.
	MaxMsgs, MaxMsgsPerSubject int
	// Forgets says that the duplicate window may pass during the history, so that an id may be stored again.
	Forgets bool
	// MaxAge, in nanoseconds, and MaxBytes let the oldest messages go once they may be that old, or the stream that full; 0 is no limit.
	MaxAge, MaxBytes int64
	// ExpiresAnyTime stands for such a limit whose value is not known.
	ExpiresAnyTime bool
	// ExpiresOutOfOrder says that a message may expire before older ones, as after a clock was set back.
	// A later answer may then show a message that an earlier answer has missed, unless StaysExpired is set.
	ExpiresOutOfOrder, StaysExpired bool
	// SubjectsInOrder narrows ExpiresOutOfOrder: the messages of any one subject still expire oldest first.
	SubjectsInOrder bool
	// FirstRecorded says that a zero in Record.First is what the server answered. Otherwise it means history.NotRecorded.
	FirstRecorded bool
}

// Step returns the state after an operation, or nil if a stream in this state cannot give the operation's answer. It returns s itself if
// nothing changes. For an operation without an answer, it returns the state after the operation has taken effect, or nil if it cannot.
func (s *State) Step(r *history.Record) *State {
	next := s.fork()
	if !next.expireFor(r) || !next.apply(r) {
		return nil
	}
	if !next.changed {
		return s
	}
	return new(next)
}

// apply carries out an operation, and reports whether its answer is right.
func (s *State) apply(r *history.Record) bool {
	switch r.Kind {
	case history.Publish:
		return s.publish(r)
	case history.GetLast:
		return shows(r, s.lastOn(r.Subject))
	case history.GetSeq:
		m := s.at(r.At)
		return shows(r, m) && (m == nil || r.Subject == "" || Covers(r.Subject, m.Subject))
	case history.Info:
		return r.Seq == s.last && s.counts(r, s.messages.len()) && s.beginsAt(r.First)
	case history.Purge:
		return r.Outcome == history.Rejected || s.purge(r)
	case history.DeleteMsg:
		return s.delete(r)
	default:
		return false
	}
}

// shows reports whether a get has returned the message, which is nil for "not found".
func shows(get *history.Record, m *message) bool {
	return get.Seq == m.sequence() && (m == nil || get.Value == m.ID)
}

func (s *State) beginsAt(first uint64) bool {
	if first == history.NotRecorded || first == 0 && !s.limits.FirstRecorded {
		return true
	}
	if oldest := s.firstAbove(0); oldest != nil {
		return first == oldest.seq
	}
	return first == s.last+1 || first == 0 && s.last == 0
}

func (s *State) publish(r *history.Record) bool {
	original := s.lastWithID(r.MsgID)
	switch {
	case r.Outcome == history.Rejected:
		return s.refuses(r)
	case r.Duplicate:
		return original != nil && r.Seq == original.seq
	case original != nil && !s.limits.Forgets:
		return false
	case !r.Optional() && r.Seq != s.last+1:
		return false
	case !s.meetsExpectations(r):
		return false
	}

	s.append(r)
	if limit := s.limits.MaxMsgsPerSubject; limit == 1 {
		s.remove(s.allButLast(1, r.Subject, 0)...)
	} else if limit > 1 {
		s.displace(r, uint64(limit), r.Subject, 0)
	}
	s.noteFullness()
	if r.Rollup {
		s.remove(s.allButLast(1, r.Subject, 0)...)
	}
	if limit := s.limits.MaxMsgs; limit > 0 {
		s.displace(r, uint64(limit), "", 0)
	}
	return true
}

func (s *State) meetsExpectations(r *history.Record) bool {
	return (!r.ExpectLast.Set || r.ExpectLast.Seq == s.last) &&
		(!r.ExpectSubject.Set || r.ExpectSubject.Seq == s.lastOn(r.Subject).sequence())
}

// refuses reports whether it is right to refuse a publish.
func (s *State) refuses(r *history.Record) bool {
	if !r.ExpectLast.Set && !r.ExpectSubject.Set {
		return true // The cause is outside the model, such as a full disk.
	}
	return breaks(r, r.ExpectLast, s.last) || breaks(r, r.ExpectSubject, s.lastOn(r.Subject).sequence())
}

// breaks reports whether a sequence is not the expected one, and is the one that the refusal names, if it names any.
func breaks(refusal *history.Record, expected history.Expected, actual uint64) bool {
	return expected.Set && expected.Seq != actual && (!refusal.Observed || refusal.Seq == actual)
}

func (s *State) purge(r *history.Record) bool {
	purged := s.allButLast(r.Keep, r.Subject, r.At)
	if r.Outcome == history.OK && !s.counts(r, len(purged)) && !s.countsUnknown(r, len(purged)) {
		return false
	}
	noneExpired := s.limits.StaysExpired && r.Outcome == history.OK && r.Subject == "" && r.Messages == uint64(len(purged))
	if r.Keep == 0 || noneExpired {
		s.remove(purged...)
	} else {
		s.displace(r, r.Keep, r.Subject, r.At)
	}
	return true
}

func (s *State) delete(r *history.Record) bool {
	m := s.at(r.At)
	if r.Outcome == history.Rejected {
		return m == nil
	}
	if m != nil {
		s.remove(m)
	}
	return m != nil
}
