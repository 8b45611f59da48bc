package models

import (
	"slices"

	"weir/linearizability/history"
)

// This file says which answers a stream may give in which state. It follows package specification, which is the place to learn the rules,
// and shares no code with that package or with the server.

// Discard says what a stream does at MaxMsgs. The zero value allows what either policy does with a publish, and applies an update as
// DiscardOld does.
type Discard string

// The policies.
const (
	// DiscardOld removes the oldest messages.
	DiscardOld Discard = "old"
	// DiscardNew refuses a publish.
	DiscardNew Discard = "new"
)

// Limits are the rules of a stream that its model needs.
type Limits struct {
	// MaxMsgs and MaxMsgsPerSubject remove the oldest messages; 0 is no limit.
	MaxMsgs, MaxMsgsPerSubject int
	Discard                    Discard
	// Forgets says that the duplicate window may pass during the history, so that an id may be stored again.
	Forgets bool
	// Remembers narrows Forgets: an id is not stored again within so many nanoseconds.
	Remembers int64
	// MaxAge, in nanoseconds, and MaxBytes let the oldest messages go once they may be that old, or the stream that full; 0 is no limit.
	MaxAge, MaxBytes int64
	// ExpiresAnyTime stands for such a limit whose value is not known.
	ExpiresAnyTime bool
	// ExpiresOutOfOrder says that a message may expire before older ones, as after a clock was set back.
	// A later answer may then show a message that an earlier answer has missed, unless StaysExpired is set.
	ExpiresOutOfOrder, StaysExpired bool
	// SubjectsInOrder narrows ExpiresOutOfOrder: the messages of any one subject still expire oldest first.
	// LastInOrder assumes that only for answers that name the last message of a subject.
	SubjectsInOrder, LastInOrder bool
	// WorkQueue says that a stream whose acks remove messages does not have interest retention, so it stores each message that it accepts.
	WorkQueue bool
	// FirstRecorded says that a zero in Record.First is what the server answered. Otherwise it means history.NotRecorded.
	FirstRecorded bool
	// Hindsight may be nil. Acks that remove messages need ExpiresOutOfOrder and StaysExpired, and so does Record.TTL.
	Hindsight *Hindsight
}

// Step returns the state after an operation, or nil if a stream in this state cannot give the operation's answer. It returns s itself if
// nothing changes. For an operation without an answer, it returns the state after the operation has taken effect, or nil if it cannot.
//
// Step knows of the time only that the operation has not returned yet. StepAt is stricter.
func (s *State) Step(r *history.Record) *State {
	if r.Return < s.notBefore {
		return nil
	}
	return s.step(r, r.Return)
}

// StepAt is Step for a caller that keeps the clock: the operation takes effect at the time now. A later time allows all that an earlier time
// allows, so a search should pass the earliest return among the operations that it has yet to place.
func (s *State) StepAt(r *history.Record, now int64) *State {
	next := s.step(r, now)
	if next != nil {
		next.notBefore = s.notBefore // A second clock would only tell equal states apart.
	}
	return next
}

func (s *State) step(r *history.Record, now int64) *State {
	next := s.fork()
	next.now, next.beforeBatch = now, s.last-s.batch.Seq
	if !s.keepsBatchWhole(r) || !next.expireFor(r) || !next.apply(r) {
		return nil
	}
	if !next.changed {
		return s
	}
	return new(next)
}

// keepsBatchWhole reports whether an operation may come next, given that nothing comes between the members of an atomic batch.
func (s *State) keepsBatchWhole(r *history.Record) bool {
	if r.Batch == nil || r.Batch.Seq == 1 || r.Outcome == history.Rejected {
		return s.batch == history.Member{}
	}
	return s.batch == history.Member{ID: r.Batch.ID, Seq: r.Batch.Seq - 1}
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
		return r.Seq == s.last && s.counts(r, s.messages.len()) && !s.exceedsLimit(r) && s.beginsAt(r.First)
	case history.Purge:
		return r.Outcome == history.Rejected || s.purge(r)
	case history.DeleteMsg:
		return s.delete(r)
	case history.Update:
		return r.Limits != nil && (r.Outcome == history.Rejected || s.update(r))
	case history.Deliver:
		return s.delivers(r)
	case history.Watch:
		return r.Via != nil && s.continuesWatch(r)
	case history.Ack:
		return !s.acksRemove() || r.At <= s.last && !s.Holds(r.At)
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
	if effect := s.effectOf(r.Input); effect != nil {
		return repeats(r, effect)
	}

	original := s.lastWithID(r.MsgID)
	switch {
	case r.Outcome == history.Rejected:
		return s.refuses(r)
	case r.Duplicate:
		return original != nil && r.Seq == original.seq
	case original != nil && s.remembers(original):
		return false
	case !r.Optional() && r.Seq != s.last+1:
		return false
	case !s.meetsExpectations(r) || !s.addsUp(r):
		return false
	}

	if original != nil && s.limits.Remembers > 0 {
		s.notBefore = max(s.notBefore, original.Call+s.limits.Remembers)
	}
	m := s.assign(r)
	if s.defersLimits(r) {
		s.add(m)
		s.deferred++
		return true
	}
	return s.storeDeferred() && s.store(m)
}

// repeats reports whether the answer is right for a publish whose input has had its effect. No condition is looked at then, and no time
// ends that. A refusal that is not about a condition may have a cause outside the model.
func repeats(r *history.Record, effect *message) bool {
	if r.Outcome == history.Rejected {
		return !r.Observed && r.Code != codeWrongLastSequence
	}
	return r.Duplicate && r.Seq == effect.seq && r.Subject == effect.Subject
}

const codeWrongLastSequence = 10071

// defersLimits reports whether what a member of a batch removes must wait for the commit. The conditions and the counters of later members
// refer to the stream before any such removal.
func (s *State) defersLimits(r *history.Record) bool {
	if r.Batch == nil || r.Batch.Commit {
		return false
	}
	full := s.limits.MaxMsgs > 0 && s.messages.len() >= s.limits.MaxMsgs
	// If a later member shows that the previous message of a counter had expired, hideFromBatch must still find that message.
	mayReplaceTotal := (r.Adds || r.Counter != nil) && s.limits.MaxMsgsPerSubject > 0 && !s.exact()
	evicts := (full || mayReplaceTotal) && s.limits.Discard != DiscardNew
	return evicts || r.RollupAll || s.deferred > 0
}

// storeDeferred stores the members of a batch again whose limits were deferred, and reports whether they have room.
func (s *State) storeDeferred() bool {
	if s.deferred == 0 {
		return true
	}
	members := slices.Collect(s.above(s.last-1-s.deferred, ""))
	s.remove(members...)
	s.deferred = 0
	for _, m := range members {
		if !s.store(m) {
			return false
		}
	}
	return true
}

// store adds a message, and removes those that it displaces. It reports whether the stream has room.
func (s *State) store(m *message) bool {
	r := m.Record
	if lacking := s.lacksRoom(r); lacking > 0 && s.stays(r, m) && !s.mayFreeRoom(r, lacking) {
		return false
	}

	s.add(m)
	s.limitSubject(r, r.Subject)
	s.noteFullness()
	if r.Rollup {
		s.rollUp(r)
	}
	if r.RollupAll {
		s.remove(s.allButLast(1, "", 0)...)
	}
	s.limitStream(r)
	return true
}

// The overdraft is this part of MaxMsgs, or the least number of messages if that is more.
const overdraftShare, leastOverdraft = 16, 16384

// lacksRoom returns how many messages must leave before a stream with DiscardNew accepts a publish.
func (s *State) lacksRoom(r *history.Record) int {
	l := s.limits
	lacking := s.messages.len() + 1 - l.MaxMsgs
	if l.Discard != DiscardNew || l.MaxMsgs == 0 || lacking <= 0 {
		return 0
	}

	_, from, to := s.candidates(r.Subject, 0)
	onSubject := to - from
	subjectFull := l.MaxMsgsPerSubject > 0 && onSubject >= l.MaxMsgsPerSubject
	switch {
	case subjectFull, r.Rollup && onSubject > 0, r.RollupAll:
		return 0 // It takes the place of another message.
	case r.Overdraft && onSubject > 0:
		return max(lacking-max(l.MaxMsgs/overdraftShare, leastOverdraft), 0)
	default:
		return lacking
	}
}

// remembers reports whether the id of a message is sure to be in the duplicate window still.
func (s *State) remembers(m *message) bool {
	window, inSameBatch := s.limits.Remembers, m.seq > s.beforeBatch
	return !s.limits.Forgets || window > 0 && (inSameBatch || s.now-window < m.Call)
}

func (s *State) limitSubject(r *history.Record, subject string) {
	if limit := s.limits.MaxMsgsPerSubject; limit == 1 && r.Kind == history.Publish {
		s.remove(s.allButLast(1, subject, 0)...)
	} else if limit > 0 {
		s.displace(r, uint64(limit), subject, 0)
	}
}

func (s *State) limitStream(r *history.Record) {
	if limit := s.limits.MaxMsgs; limit > 0 && s.limits.Discard != DiscardNew {
		s.displace(r, uint64(limit), "", 0)
	}
}

// rollUp removes the older messages of a subject. A full stream with DiscardOld first drops its oldest message, although the rollup would
// have made room.
func (s *State) rollUp(r *history.Record) {
	if limit := s.limits.MaxMsgs; limit > 0 && s.limits.Discard == "" {
		s.doubt(s.allButLast(uint64(limit), "", 0))
	} else {
		s.limitStream(r)
	}
	s.remove(s.allButLast(1, r.Subject, 0)...)
}

// update applies new limits to the messages that are there.
func (s *State) update(r *history.Record) bool {
	limits := *s.limits
	limits.MaxMsgs, limits.MaxMsgsPerSubject = r.Limits.MaxMsgs, r.Limits.MaxMsgsPerSubject
	if limits == *s.limits {
		return true
	}

	s.limits, s.changed = &limits, true
	for m := range s.above(0, "") {
		if s.nextOnSubject(m) == nil {
			s.limitSubject(r, m.Subject)
		}
	}
	s.limitStream(r)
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
	if r.PurgesAll() && s.inputs != nil {
		s.inputs, s.changed = nil, true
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
		s.removeSingle(m)
	}
	return m != nil
}
