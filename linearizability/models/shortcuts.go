package models

import "weir/linearizability/history"

// This file has the shortcuts that keep a search small. Each of them allows all that the rules of expiry.go allow.
//
// Due messages leave at moments that no client sees, and trying each moment would multiply the states. So the model keeps a message until
// an answer shows that it is gone, and then asks whether it is due. That loses no legal order, because a message that may go now may also
// go later.
//
// If messages leave out of order, a count or a limit does not show which of them are gone, and it would take a state for each subset to be
// exact. The model then keeps all due messages, and lets each count and each limit overlook them. An older message that a limit
// removes only if the due ones are still there becomes due itself.

// exact reports whether all messages of the state are sure to be there, at any time.
func (s *State) exact() bool {
	l := s.limits
	if l.MaxAge != 0 || l.MaxBytes != 0 || l.ExpiresAnyTime || l.ExpiresOutOfOrder {
		return false
	}
	return s.messages == nil || !s.messages.nth(0).displaced
}

// expireFor removes the messages that must have expired if the answer of an operation is right. It reports whether they may have.
func (s *State) expireFor(r *history.Record) bool {
	if s.exact() {
		return true
	}
	for missed := s.missedBy(r); missed != nil; missed = s.missedBy(r) {
		if !s.expire(r, missed) {
			return false
		}
		if s.limits.ExpiresOutOfOrder {
			s.remove(s.assumedGoneWith(r, missed)...)
			s.changed = s.remembersExpiry(r)
		}
	}
	return true
}

// remembersExpiry reports whether a message that has expired out of order stays away after an operation that only reads. After a clock may
// have been set back it does not, so each answer may then overlook any message that may have expired.
func (s *State) remembersExpiry(r *history.Record) bool {
	// No answer follows those of the read-back, and to remember them would make the search try their orders.
	inReadBack := r.ID == 0
	return s.limits.StaysExpired && (!inReadBack || s.limits.SubjectsInOrder)
}

// missedBy returns a message that is gone according to the answer of an operation, or nil.
func (s *State) missedBy(r *history.Record) *message {
	refused := r.Outcome == history.Rejected
	counted := r.Outcome == history.OK && !s.limits.ExpiresOutOfOrder
	switch {
	case r.Kind == history.GetSeq && r.Seq == 0, r.Kind == history.DeleteMsg && refused, r.Kind == history.Ack && s.acksRemove():
		return s.at(r.At)
	case r.Kind == history.GetLast:
		return s.newerThan(r.Seq, r.Subject)
	case r.Kind == history.Publish && refused:
		return s.missedByRefusal(r)
	case r.Kind == history.Publish && !r.Duplicate:
		return s.missedByPublish(r)
	case r.Kind == history.Info && r.Seq == s.last:
		oldest := s.firstAbove(0)
		beginsLater := r.First != history.NotRecorded && r.First > oldest.sequence()
		if beginsLater || counted && r.Messages < uint64(s.messages.len()) {
			return oldest
		}
	case r.Kind == history.Purge && counted:
		if purged := s.allButLast(r.Keep, r.Subject, r.At); r.Messages < uint64(len(purged)) {
			return purged[len(purged)-int(r.Messages)-1]
		}
	}
	return nil
}

func (s *State) missedByPublish(r *history.Record) *message {
	oldestMakesRoom := !s.limits.ExpiresOutOfOrder && !s.limits.ExpiresAnyTime && s.deferred == 0
	switch {
	case oldestMakesRoom && s.lacksRoom(r) > 0:
		return s.firstAbove(0)
	case r.ExpectSubject.Set:
		return s.newerThan(r.ExpectSubject.Seq, r.Subject)
	case !s.addsUp(r):
		return s.lastOn(r.Subject)
	default:
		return nil
	}
}

func (s *State) missedByRefusal(r *history.Record) *message {
	switch {
	case !r.ExpectSubject.Set || s.refuses(r):
		return nil
	case r.Observed:
		return s.newerThan(r.Seq, r.Subject)
	default:
		return s.lastOn(r.Subject)
	}
}

// newerThan returns the last message of a filter, if its expiry could help to make seq the last one. A seq of 0 stands for none.
func (s *State) newerThan(seq uint64, filter string) *message {
	if m := s.lastOn(filter); m.sequence() > seq && (seq == 0 || s.limits.ExpiresOutOfOrder) {
		return m
	}
	return nil
}

// counts reports whether the count in the answer to an info or a purge is right, if the model counts n messages.
func (s *State) counts(r *history.Record, n int) bool {
	if r.Messages == history.NotRecorded || r.Messages == uint64(n) {
		return true
	}
	if !s.limits.ExpiresOutOfOrder || r.Messages > uint64(n) {
		return false
	}

	for _, m := range s.allButLast(0, r.Subject, r.At) {
		if !s.stays(r, m) && !s.shownBy(r, m) {
			n--
		}
	}
	return int(r.Messages) >= n
}

// exceedsLimit reports whether an info counts more messages than MaxMsgs leaves, whichever of the due messages are gone.
func (s *State) exceedsLimit(info *history.Record) bool {
	evicts := s.limits.MaxMsgs > 0 && s.limits.Discard != DiscardNew
	return evicts && info.Messages != history.NotRecorded && info.Messages > uint64(s.limits.MaxMsgs)
}

// recounted is up to how many messages beyond a limit each publish counts those that are due. Due messages can pile up, such as jobs whose
// acks were not confirmed, and to count them for each publish would take quadratic time.
const recounted = 256

// mayFreeRoom reports whether enough messages are due to give a publish the room that it lacks.
func (s *State) mayFreeRoom(r *history.Record, lacking int) bool {
	if lacking > recounted {
		lacking, s.work.reached.Limits = 1, true
	}
	for m := range s.above(0, "") {
		if !s.stays(r, m) {
			lacking--
		}
		if lacking == 0 {
			return true
		}
	}
	return false
}

// displace removes the messages that allButLast selects, because enough newer ones are there.
func (s *State) displace(r *history.Record, keep uint64, filter string, below uint64) {
	if top := s.topOfPile(r, keep, filter); top != nil && !s.staysAbove(r, top.seq, filter) {
		s.work.reached.Limits = true
		s.doubt([]*message{top}) // Earlier publishes have doubted the rest of the pile.
	} else if s.limits.ExpiresOutOfOrder && !s.assumedInOrder(filter) {
		s.displaceOutOfOrder(r, keep, filter, below)
	} else {
		s.remove(s.allButLast(keep, filter, below)...)
	}
}

// displaceOutOfOrder lets the older messages stay if the newer ones may have expired before the operation.
func (s *State) displaceOutOfOrder(r *history.Record, keep uint64, filter string, below uint64) {
	messages := s.allButLast(keep, filter, below)
	if s.limits.StaysExpired && len(messages) > 0 {
		outnumbered := s.outnumbered(r, s.allButLast(0, filter, below), keep)
		s.remove(outnumbered...)
		messages = messages[len(outnumbered):]
	}
	purgedNothing := r.Kind == history.Purge && r.Outcome == history.OK && r.Messages == 0
	if !purgedNothing {
		s.doubt(messages)
	}
}

// topOfPile returns the newest message beyond a limit if a publish finds too many there to recount them, and otherwise nil.
func (s *State) topOfPile(r *history.Record, keep uint64, filter string) *message {
	if r.Kind != history.Publish || !s.limits.StaysExpired || hasWildcard(filter) {
		return nil
	}
	if t, from, to := s.candidates(filter, 0); to-from-int(keep) > recounted {
		return t.nth(to - int(keep) - 1)
	}
	return nil
}

// staysAbove reports whether all messages of a filter above a sequence stay.
func (s *State) staysAbove(r *history.Record, seq uint64, filter string) bool {
	for m := range s.above(seq, filter) {
		if !s.stays(r, m) {
			return false
		}
	}
	return true
}

// doubt notes that a limit may or may not have removed messages.
func (s *State) doubt(messages []*message) {
	for _, m := range messages {
		if !m.displaced {
			doubted := *m
			doubted.displaced = true
			s.replace(&doubted)
		}
	}
}

// outnumbered returns those of the messages that are followed by at least keep others which cannot be gone during an operation.
func (s *State) outnumbered(r *history.Record, messages []*message, keep uint64) []*message {
	for ; keep > 0 && len(messages) > 0; messages = messages[:len(messages)-1] {
		if s.stays(r, messages[len(messages)-1]) {
			keep--
		}
	}
	return messages
}
