package consumer

import (
	"math"

	"weir/model/effect"
	"weir/model/seqset"
	"weir/spec/assert"
)

//go:generate go tool stringer -type=Removal,phase -output=enum_string.go

// Removal is why a message left the stream.
type Removal uint8

const (
	// Deleted: a client deleted the message, or it was replaced by a rollup.
	Deleted Removal = iota
	// Limited: a limit of the stream removed the message.
	Limited
	// Purged: a purge removed the message.
	Purged
)

// reason returns the text of the advisory for a removed pending message. nats-server uses the same text for all causes.
func (r Removal) reason() string {
	switch r {
	case Deleted, Limited, Purged:
		return "Unacknowledged message was deleted"
	default:
		assert.Unreachable("removal", uint64(r))
		return ""
	}
}

// Stored notifies the consumer of a new message that its filters select. The stream calls it in sequence order, after updating the log.
// The result reports whether CountStored can take its place, until the consumer changes in another way.
func (s *State) Stored(b *Batch, seq uint64) (onlyCounts bool) {
	if seq < s.cursor {
		return false // the consumer starts at a later sequence
	}
	if s.numPending > 0 && !s.policy.overflow { // the urgency cannot rise; this runs for every consumer and message
		s.numPending++
		return true
	}
	before := s.urgency()
	s.numPending++
	s.wake(b, before)
	return s.woken == b.Index // it is woken only once per entry
}

// CountStored is Stored for several messages.
func (s *State) CountStored(messages uint64) { s.numPending += messages }

// Recount takes the place of Removed for messages below FirstHeld, and makes up for calls in which matched was left out.
func (s *State) Recount(b *Batch) {
	s.numPending = uint64(s.skip.live) + s.log.Count(s.policy.filters, s.cursor)
	s.wake(b, 0) // the wrong count may have hidden a rise of the urgency
}

// FirstHeld returns a sequence below which a removal changes only the number of messages that the consumer has yet to deliver.
func (s *State) FirstHeld() uint64 {
	if s.skip.live > 0 || s.exhausted.seqs.Len() > 0 {
		return 0
	}
	return s.FirstPending()
}

// FirstPending returns the lowest sequence that is not acknowledged, or math.MaxInt64 if there is none.
func (s *State) FirstPending() uint64 {
	if s.pending.live == 0 {
		return math.MaxInt64
	}
	return s.pending.first().seq
}

// Removed notifies the consumer that a message has left the log. matched is set if the filters selected it. A pending message is
// terminated.
func (s *State) Removed(b *Batch, seq uint64, matched bool, why Removal) {
	s.exhausted.remove(seq)
	if matched && seq >= s.cursor || s.skip.remove(seq) {
		assert.True(s.numPending > 0, "a message that is removed was counted", seq)
		s.numPending--
		if b.Evicting && seq >= s.outcomes.firstMissable(b) {
			s.outcomes.evictedUndelivered(b, 1)
		}
		return
	}
	e := s.pending.find(seq)
	if e == nil {
		return
	}
	before := s.urgency()
	if why == Deleted {
		b.Implied++
	}
	if b.Evicting {
		s.outcomes.evictedPending(b, 1, seq)
	}
	b.reportRemoved(s.id, e, why)
	s.raiseFloor(s.remainders.remove(&s.pending, e))
	s.wake(b, before)
	s.check()
}

// Purged notifies the consumer that all messages below first are gone. Its positions advance, and pending messages below first are dropped
// without advisories. Unless it was expected or takes them all, the cost is proportional to their number, plus one Log.Count.
func (s *State) Purged(b *Batch, first uint64) {
	before := s.urgency()
	s.exhausted.dropRange(b, 0, first-1, s.remainders.exhausted())
	if s.unsent != 0 {
		s.unsent = max(s.unsent, first)
	}
	if s.unsent > s.delivered.Stream {
		s.unsent = 0
	}
	r, selected := s.remainders.take(b, &s.pending), s.skip.live
	r.replaceSkipList(&s.skip)
	b.Visits += s.skip.dropBelow(first)
	s.numPending -= uint64(selected - s.skip.live)
	s.floor.Consumer = max(s.floor.Consumer, s.pending.dropBelow(b, first, r))
	if s.cursor < first {
		s.cursor = first
		s.numPending = s.log.Count(s.policy.filters, first)
	}
	// While the skip list has messages, the delivered position must stay below them.
	if s.skip.live == 0 {
		s.delivered.Stream = max(s.delivered.Stream, first-1)
	}
	s.floor.Stream = min(max(s.floor.Stream, first-1), s.delivered.Stream)
	if s.pending.live == 0 {
		s.floor.Consumer, s.floor.Stream = s.delivered.Consumer, s.delivered.Stream
	}
	s.wake(b, before)
	s.check()
}

// RemovedAll is equivalent to Removed for each message in a set, except for BulkReportsMax. Unless it was expected, the cost is proportional
// to the smaller of that set and the consumer's state, plus one Log.Count.
func (s *State) RemovedAll(b *Batch, removed *seqset.Set, why Removal) {
	undelivered, pending := s.numPending, s.pending.live
	before := s.urgency()
	if s.exhausted.seqs.Len() > 0 {
		s.exhausted.removeAll(b, removed, s.remainders.exhausted())
	}
	r := s.remainders.take(b, &s.pending)
	if selected := s.skip.live; !r.replaceSkipList(&s.skip) {
		s.skip.removeAll(removed)
		b.Visits += uint64(selected - s.skip.live)
	}
	s.numPending = uint64(s.skip.live) + s.log.Count(s.policy.filters, s.cursor)
	if r != nil {
		r.replace(s, b, why)
	} else {
		s.pending.intersect(removed, func(e *entry) {
			if b.Visits++; why != Limited {
				b.Implied++
			}
			b.reportInBulk(s.id, e, why)
			s.raiseFloor(s.remainders.remove(&s.pending, e))
		})
	}
	if b.Evicting {
		last, _ := removed.Last()
		if first := s.outcomes.firstMissable(b); s.numPending < undelivered && first <= last {
			s.outcomes.evictedUndelivered(b, min(undelivered-s.numPending, removed.CountRange(first, last)))
		}
		s.outcomes.evictedPending(b, uint64(pending-s.pending.live), min(last, s.delivered.Stream))
	}
	s.wake(b, before)
	s.check()
}

func (b *Batch) reportInBulk(id uint64, e *entry, why Removal) {
	if b.bulkReports >= BulkReportsMax {
		b.Unadvised = true
		return
	}
	b.bulkReports++
	b.reportRemoved(id, e, why)
}

// BulkReportsMax bounds the Terminated effects that RemovedAll emits for one entry, over all consumers. Each becomes an advisory in the
// same step, and one lowered limit can remove millions of pending messages.
const BulkReportsMax = 1000

// reportRemoved emits the termination of a message that was pending at the consumer id and has left the stream.
func (b *Batch) reportRemoved(id uint64, e *entry, why Removal) {
	if b.Quiet {
		b.Unadvised = true
		return
	}
	out := b.Out.Add(effect.Terminated)
	out.Consumer, out.Seq, out.ConsumerSeq, out.Deliveries, out.Reason = id, e.seq, e.cseq, uint64(e.deliveries), why.reason()
}

// Terminates reports whether Removed would terminate a message.
func (s *State) Terminates(seq uint64) bool { return s.pending.find(seq) != nil }
