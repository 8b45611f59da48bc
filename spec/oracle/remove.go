package oracle

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
)

// enforceLimits drops old messages until the limits hold: of one subject, then in number, then in bytes. A stream that
// discards new messages never drops old ones for its totals, not even when an update lowers them, nor for the limit per
// subject when that discards new ones too. Spared messages stay. They do not count for their subject, and for at most half of a total.
func (s *Stream) enforceLimits() {
	if s.frozen() {
		return
	}
	if limit := s.Config.MaxMsgsPerSubject; limit > 0 && !s.Config.DiscardNewPerSubject {
		counts := s.PerSubject("")
		for _, seq := range s.sparedSeqs() {
			counts[s.at(seq).Subject]--
		}
		for subject, count := range counts { // order-free: subjects do not affect each other
			for ; count > uint64(limit); count-- {
				s.removeFirst(func(m Message) bool { return m.Subject == subject })
			}
		}
	}
	if s.Config.Discard == jsapi.DiscardNew {
		return
	}
	sparedMsgs, sparedBytes := s.sparedTotals()
	for limit := s.Config.MaxMsgs; limit > 0 && int64(len(s.Messages))-sparedMsgs > limit-min(sparedMsgs, limit/2); {
		s.removeFirst(func(Message) bool { return true })
	}
	for limit := s.Config.MaxBytes; limit > 0 && int64(s.Bytes())-sparedBytes > limit-min(sparedBytes, limit/2); {
		s.removeFirst(func(Message) bool { return true })
	}
}

// Tick acts on all deadlines that have passed: messages older than max_age go, ack waits and delays end.
func (s *Stream) Tick(now int64) { s.TickUpTo(now, false, 0, 0, 0) }

// TickUpTo is like Tick. With toFailure, each consumer stops at the first timeout that needs a dead letter. With a limit other than 0,
// the consumers take turns in the order of their deadlines until that many messages have timed out. A span other than 0 limits expiry.
// With a horizon other than 0, it is no later than that for the consumers.
func (s *Stream) TickUpTo(now int64, toFailure bool, limit, span uint64, horizon int64) {
	s.expire(now, cmp.Or(span, math.MaxUint64))
	for _, b := range s.Fast {
		if b.Until <= now {
			s.closeFast(b)
		}
	}
	turns, timeouts := slices.Clone(s.Consumers), uint64(0)
	slices.SortStableFunc(turns, func(a, b *Consumer) int { return cmp.Compare(a.deadline(), b.deadline()) })
	for _, c := range turns {
		if limit == 0 || timeouts < limit {
			timeouts += c.tick(min(now, cmp.Or(horizon, now)), toFailure)
		}
	}
}

// Delete removes one message.
func (s *Stream) Delete(seq uint64) *jsapi.Error {
	switch {
	case s.Config.Sealed:
		return jsapi.CodeStreamSealed.Err()
	case s.Config.DenyDelete:
		return jsapi.CodeStreamMsgDeleteFailed.With("message delete not permitted")
	case s.Config.Storage == jsapi.FileStorage && (seq == 0 || seq < s.First):
		return jsapi.CodeStreamMsgDeleteFailed.With("no message found")
	case s.Config.Storage == jsapi.FileStorage && seq > s.Last:
		return jsapi.CodeStreamMsgDeleteFailed.With("stream store EOF")
	case s.at(seq) == nil:
		return jsapi.CodeSequenceNotFound.With(fmt.Sprint(seq))
	}
	s.remove(func(m Message) bool { return m.Seq == seq })
	s.purgeOrphans()
	return nil
}

// Erase is Delete, after which no error tells the id of the message.
func (s *Stream) Erase(seq uint64) *jsapi.Error {
	err := s.Delete(seq)
	if err == nil {
		s.erasePayload(seq)
	}
	if err == nil && seq == s.Last && s.Version.Has(rules.ErasureHidesLastID) {
		s.shownID = ""
	}
	return err
}

// EraseRemoved does to all messages that have left the stream what Erase does to one.
func (s *Stream) EraseRemoved() *jsapi.Error {
	if !s.Version.Has(rules.RemovedCanBeErased) {
		return jsapi.CodeBadRequest.Err()
	}
	for _, seen := range s.seen {
		if s.at(seen.seq) == nil {
			s.erasePayload(seen.seq)
		}
	}
	if s.at(s.Last) == nil {
		s.shownID = ""
	}
	return nil
}

// Purge removes what the filter selects ("" selects all): everything, or what lies below seq, or all but the last keep.
// Only one of seq and keep may be given; 0 stands for none. A purge below a sequence that is not reached yet lets the
// stream go on there.
func (s *Stream) Purge(filter string, seq, keep uint64) (removed uint64, err *jsapi.Error) {
	switch {
	case seq > 0 && keep > 0:
		return 0, jsapi.CodeBadRequest.Err()
	case s.Config.Sealed:
		return 0, jsapi.CodeStreamSealed.Err()
	case s.Config.DenyPurge:
		return 0, jsapi.CodeStreamPurgeFailed.With("stream purge not permitted")
	case seq == 1:
		return 0, nil
	}
	if metadata := s.SparedObject(filter, seq, keep); metadata != 0 {
		if s.Version.Has(rules.SparedPurgePostponed) {
			s.postpone(filter, *s.at(metadata))
		}
		return 0, nil
	}
	before := len(s.Messages)
	var selected []Message
	for _, m := range s.Messages {
		if filter == "" || matches(m.Subject, filter) {
			selected = append(selected, m)
		}
	}
	if keep >= uint64(len(selected)) && keep > 0 {
		return 0, nil
	}
	unbounded := seq == 0 && keep == 0
	switch {
	case filter != "" && filter != ">":
		if keep > 0 {
			seq = selected[uint64(len(selected))-keep].Seq
		}
		s.remove(func(m Message) bool { return matches(m.Subject, filter) && (seq == 0 || m.Seq < seq) })
	case keep > 0:
		s.removeBelow(selected[uint64(len(selected))-keep].Seq)
	case seq > 0:
		s.removeBelow(seq)
	default:
		s.removeBelow(s.Last + 1)
	}
	removed = uint64(before - len(s.Messages))
	if removed > 0 {
		s.purgeOrphans()
	}
	if unbounded && s.purgesAll(filter) {
		s.readers = nil
	}
	return removed, nil
}

// Update changes the configuration and enforces lowered limits.
func (s *Stream) Update(config *jsapi.StreamConfig) {
	changed := config.Retention != s.Config.Retention
	// A longer duplicate window does not bring back ids that had left the old one.
	s.seen = slices.DeleteFunc(s.seen, func(id seenID) bool { return s.forgets(s.Clock, id) })
	s.rememberSources()
	s.Config = config
	if config.Mirror == nil {
		s.Copied = Copied{}
	}
	if changed && config.Retention == jsapi.InterestRetention && len(s.Consumers) == 0 && len(s.Messages) > 0 {
		s.removeUnread()
	}
	s.removeUnwanted()
	s.enforceLimits()
}

// removeFirst removes the oldest selected message that is not spared.
func (s *Stream) removeFirst(selected func(m Message) bool) {
	done := false
	s.remove(func(m Message) bool {
		gone := !done && selected(m) && !s.spares(m)
		done = done || gone
		return gone
	})
}

// remove takes out messages, and tells consumers of each.
func (s *Stream) remove(gone func(m Message) bool) {
	for _, seq := range s.take(gone) {
		for _, c := range s.Consumers {
			c.vanished(seq)
		}
	}
}

// removeBelow takes out all messages below seq in one go: consumers move to the first sequence that is left.
func (s *Stream) removeBelow(seq uint64) {
	before := s.First
	s.take(func(m Message) bool { return m.Seq < seq })
	if seq > s.Last+1 {
		s.First, s.Last = seq, seq-1
	} else if len(s.Messages) == 0 {
		s.First = s.Last + 1
	}
	if s.First != before {
		s.purgedToFirst()
	}
}

// purgedToFirst moves the consumers up to the first message that is left.
func (s *Stream) purgedToFirst() {
	for _, c := range s.Consumers {
		c.purgedTo(max(s.First, 1))
	}
}

// take takes out messages and returns their sequences.
func (s *Stream) take(gone func(m Message) bool) []uint64 {
	first := slices.IndexFunc(s.Messages, gone)
	if first < 0 {
		return nil
	}
	kept := append(make([]Message, 0, len(s.Messages)), s.Messages[:first]...)
	taken := []uint64{s.Messages[first].Seq}
	for _, m := range s.Messages[first+1:] {
		if gone(m) {
			taken = append(taken, m.Seq)
			continue
		}
		kept = append(kept, m)
	}
	s.Messages = kept
	s.First = s.Last + 1
	if len(kept) > 0 {
		s.First = kept[0].Seq
	}
	return taken
}
