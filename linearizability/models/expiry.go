package models

import (
	"math"
	"strings"

	"weir/linearizability/history"
)

// Messages leave a stream by max_age, max_bytes, TTLs and acks at moments that no client sees. Trying each would multiply the states. So
// the model keeps a message until an answer shows that it is gone, and then asks whether it may be. That loses no legal order, because a
// message that may go now may also go later. It follows that the model does not notice a message that stays too long.
//
// If messages expire out of order, a count does not show which of them are gone. The model then keeps all of them, and lets each answer
// overlook those that may have expired.

// always is earlier than any time of a history.
const always = math.MinInt64

// expiry returns the earliest time at which a message may leave without a request, or history.Never.
func (s *State) expiry(m *message) int64 {
	if s.limits.ExpiresAnyTime || m.seq <= s.overflow || m.displaced {
		return always
	}
	expiry := min(m.reaches(s.limits.MaxAge), m.reaches(m.TTL))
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

// exact reports whether all messages of the state are sure to be there, at any time.
func (s *State) exact() bool {
	l := s.limits
	if l.MaxAge != 0 || l.MaxBytes != 0 || l.ExpiresAnyTime || l.ExpiresOutOfOrder {
		return false
	}
	return s.messages == nil || !s.messages.nth(0).displaced
}

// mayFit reports whether the stream may be within MaxMsgs. It does not count how many messages may be gone, which each publish to a long
// work queue would have to repeat.
func (s *State) mayFit(r *history.Record) bool {
	if s.limits.MaxMsgs == 0 || s.messages.len() <= s.limits.MaxMsgs {
		return true
	}
	for m := range s.above(0, "") {
		if s.mayBeGone(m, r.Return) {
			return true
		}
	}
	return false
}

func (s *State) mayBeGone(m *message, by int64) bool {
	expiry := s.expiry(m)
	return expiry != history.Never && expiry <= by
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

// expireFor removes the messages that must have expired if the answer of an operation is right. It reports whether they may have.
func (s *State) expireFor(r *history.Record) bool {
	if s.exact() {
		return true
	}
	if r.Return < s.notBefore {
		return false
	}

	for missed := s.missedBy(r); missed != nil; missed = s.missedBy(r) {
		if !s.mayBeGone(missed, r.Return) {
			return false
		}
		if s.limits.ExpiresOutOfOrder {
			s.remove(missed)
			namesLast := r.Kind == history.GetLast || r.Kind == history.Publish
			if s.limits.SubjectsInOrder || s.limits.LastInOrder && namesLast {
				s.remove(s.allButLast(0, missed.Subject, missed.seq)...)
			}
			// Otherwise Step forgets the removal, unless the operation changes something itself. No answer follows those of the read-back,
			// and to remember them would make the search try their orders.
			inReadBack := r.ID == 0
			s.changed = s.limits.StaysExpired && (!inReadBack || s.limits.SubjectsInOrder)
			continue
		}

		for _, m := range s.allButLast(0, "", missed.seq+1) {
			if !s.mayBeGone(m, r.Return) {
				return false
			}
			s.notBefore = max(s.notBefore, s.expiry(m))
			s.remove(m)
		}
	}
	return true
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
	case r.Kind == history.Publish && r.ExpectSubject.Set && !r.Duplicate:
		return s.missedByPublish(r)
	case r.Stored() && !s.addsUp(r):
		return s.lastOn(r.Subject)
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
	switch {
	case r.Outcome != history.Rejected:
		return s.newerThan(r.ExpectSubject.Seq, r.Subject)
	case s.refuses(r):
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

	// The message that an info names as the first is there, and so are those that cannot expire before it.
	var first *message
	if r.Kind == history.Info && s.limits.SubjectsInOrder {
		first = s.at(r.First)
	}
	for _, m := range s.allButLast(0, r.Subject, r.At) {
		shown := first != nil && m.Subject == first.Subject
		if !shown && s.mayBeGone(m, r.Return) {
			n--
		}
	}
	return int(r.Messages) >= n
}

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

// displace removes the messages that allButLast selects, because enough newer ones are there. If those may have expired before the
// operation, the messages may also stay.
func (s *State) displace(r *history.Record, keep uint64, filter string, below uint64) {
	if top := s.topOfPile(r, keep, filter); top != nil && !s.staysAbove(r, top.seq, filter) {
		s.doubt([]*message{top}) // Earlier publishes have doubted the rest of the pile.
		return
	}

	messages := s.allButLast(keep, filter, below)
	if oneSubject := filter != "" && !hasWildcard(filter); !s.limits.ExpiresOutOfOrder || oneSubject && s.limits.SubjectsInOrder {
		s.remove(messages...)
		return
	}
	if s.limits.StaysExpired && len(messages) > 0 {
		outnumbered := s.outnumbered(r, s.allButLast(0, filter, below), keep)
		s.remove(outnumbered...)
		messages = messages[len(outnumbered):]
	}
	s.doubt(messages)
}

// recounted is up to how many messages beyond a limit each publish looks for those that are sure to be gone.
const recounted = 256

// topOfPile returns the newest message beyond a limit if a publish finds too many there to recount them, and otherwise nil. Messages that
// may be gone pile up, such as jobs whose acks were not confirmed.
func (s *State) topOfPile(r *history.Record, keep uint64, filter string) *message {
	if r.Kind != history.Publish || !s.limits.StaysExpired || hasWildcard(filter) {
		return nil
	}
	if t, from, to := s.candidates(filter, 0); to-from-int(keep) > recounted {
		return t.nth(to - int(keep) - 1)
	}
	return nil
}

// stays reports whether a message cannot be gone during an operation. A publish keeps its own message, except that a stream with interest
// retention does not even store one that nobody wants.
func (s *State) stays(r *history.Record, m *message) bool {
	return m.Record == r && !s.acksRemove() || !s.mayBeGone(m, r.Return)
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
			s.remove(m)
			s.add(&message{Record: m.Record, seq: m.seq, displaced: true})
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
