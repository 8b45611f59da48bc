package consumer

import (
	"math"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
)

// A worker that fetches, works and fetches again would wait for one sync in each round, because a Deliver is committed before its messages
// leave. Credit takes that sync out of the round. It is a consumer sequence in the replicated state, up to which the leader may deliver new
// messages first and record them afterwards.
//
// Only that leader knows how much of its credit it has used. Whoever else goes on from the state settles the credit: all that it covers
// counts as delivered once, and comes again after the ack wait, or before the stream removes it (reserved.go).

// CreditMax bounds the credit of a consumer, and so the messages that one Sent records.
const CreditMax = DeliverMax

// Sent holds the arguments of State.Sent.
type Sent struct {
	// Token is copied to the effects.
	Token uint64
	// StreamSeq and ConsumerSeq are those of the last delivery on credit.
	StreamSeq, ConsumerSeq uint64
	// Credit is how many consumer sequences behind ConsumerSeq the leader may use from now on.
	Credit uint64
}

// Settlement stands for the deliveries of a leader that may have used all of its credit.
var Settlement = Sent{StreamSeq: math.MaxUint64, ConsumerSeq: math.MaxUint64}

// creditMax returns the most credit that a configuration allows.
func creditMax(c *jsapi.ConsumerConfig) uint64 {
	// A settled message that never left must only be late. It would be lost without acks, and be covered by the next cumulative ack. It
	// also uses up an attempt, after which max_deliver must still allow a delivery and a retry.
	fewAttempts := c.MaxDeliver == 1 || c.MaxDeliver == 2
	ackedSingly := c.AckPolicy == jsapi.AckExplicit
	// Push consumers have no round trip to save. The others do not simply deliver the next message.
	takesNext := !c.Push() && !c.OrdersPerSubject() && c.ReplayPolicy != jsapi.ReplayOriginal && c.PriorityPolicy == jsapi.PriorityNone

	switch {
	case fewAttempts || !ackedSingly || !takesNext:
		return 0
	case c.MaxAckPending > 0:
		return min(uint64(c.MaxAckPending)/2, CreditMax)
	}
	return CreditMax
}

// Credit returns how many consumer sequences behind the last recorded delivery the leader may use ahead of the log.
func (s *State) Credit() uint64 { return s.creditLimit - min(s.delivered.Consumer, s.creditLimit) }

// CreditMax returns the most credit that the consumer can have, which is 0 for many configurations.
func (s *State) CreditMax() uint64 { return s.policy.creditMax }

// LimitsAttempts reports whether the consumer has max_deliver or dead letters.
func (s *State) LimitsAttempts() bool { return s.policy.maxDeliver > 0 || s.policy.deadLetters }

// SettledWait returns how many nanoseconds a settled message waits for its redelivery, and false if it waits for ever.
func (s *State) SettledWait() (nanos int64, ends bool) {
	nanos = s.policy.wait(1)
	return nanos, nanos > 0
}

// Restarts counts the calls of Restart, each of which voids the unrecorded deliveries. Replicas may differ.
func (s *State) Restarts() uint64 { return s.restarts }

// Sent records deliveries that the leader has made on credit, and replaces that credit. It emits Delivered and a Result, but no Handoff.
// Deliveries beyond the credit are not recorded, and new credit is cut to CreditMax and to Ahead.CreditRoom. Delivered says what was
// recorded, because only the leader can tell whether that is what it has sent.
func (s *State) Sent(b *Batch, sent Sent) {
	before := s.delivered.Consumer
	s.record(b, sent)

	s.creditLimit = 0
	allowed := !s.LimitsAttempts() || b.Rules.Has(rules.CreditWithLimitedAttempts)
	if sent.Credit > 0 && allowed {
		wanted := min(sent.ConsumerSeq, s.delivered.Consumer) + min(sent.Credit, math.MaxUint32)
		s.creditLimit = min(wanted, s.delivered.Consumer+min(s.policy.creditMax, Ahead{State: s}.CreditRoom()))
	}

	e := b.Emit(effect.Delivered)
	e.Consumer, e.Token = s.id, sent.Token
	e.Deliveries = s.delivered.Consumer - before
	e.ConsumerSeq = s.delivered.Consumer
	e.Seq = s.cursor - 1
	s.result(b, true)
	s.check()
}

// record makes the next new messages pending, as far as they are covered by both the credit and sent.
func (s *State) record(b *Batch, sent Sent) {
	through := min(sent.ConsumerSeq, s.creditLimit)
	if through <= s.delivered.Consumer {
		return
	}

	reserves := sent.StreamSeq == Settlement.StreamSeq && b.Rules.Has(rules.ReservedMessages)
	for s.delivered.Consumer < through && s.numPending > 0 && s.skip.live == 0 && !s.policy.full(s.inFlight()) {
		seq, found := s.log.Next(s.policy.filters, s.cursor, SpanMax)
		if !found || seq > sent.StreamSeq {
			break
		}
		s.cursor = seq
		s.delivered.Consumer++
		s.takeNew(b, seq, false)
		if reserves {
			s.pending.reserve(s.pending.find(seq))
		}
	}

	// Messages that were removed on their way leave nothing pending. Their acks are confirmed all the same, and their numbers stay used.
	if sent.StreamSeq >= s.cursor && sent.StreamSeq <= s.log.Last() && s.skip.live == 0 {
		if next, found := s.log.Next(s.policy.filters, s.cursor, SpanMax); !found || next > sent.StreamSeq {
			s.cursor, s.delivered.Stream = sent.StreamSeq+1, sent.StreamSeq
		}
	}
	s.delivered.Consumer, s.delivered.Last = through, b.Time
	s.raiseFloor(false)
}

// SettledProgress returns the Progress that a settlement would leave. It is for a state whose leader has crashed, and costs O(pending).
func (s *State) SettledProgress() Progress {
	if s.Credit() == 0 {
		return s.Capture().Progress()
	}

	settled, err := RestoreState(s.AppendState(nil), s.log, s.options)
	assert.True(err == nil, "a consumer can be decoded", s.id)
	settled.record(&Batch{Time: s.delivered.Last}, Settlement)
	return settled.Capture().Progress()
}

// Ahead is a consumer as its leader sees it: the applied state, and the deliveries on credit that it does not show yet. The methods of
// State that are not declared again here know nothing of these.
type Ahead struct {
	*State
	// Last is the last delivery on credit. It has no effect once it is recorded.
	Last Position
}

// Unrecorded returns the number of deliveries that the state does not show.
func (a Ahead) Unrecorded() uint64 {
	return min(a.Last.Consumer-min(a.delivered.Consumer, a.Last.Consumer), a.Credit())
}

// Delivered is State.Delivered with the unrecorded deliveries.
func (a Ahead) Delivered() Position {
	if a.Unrecorded() == 0 {
		return a.delivered
	}
	return a.Last
}

// Next returns the sequence from which all selected messages are undelivered.
func (a Ahead) Next() uint64 {
	if a.Unrecorded() == 0 {
		return a.cursor
	}
	return max(a.cursor, a.Last.Stream+1)
}

// NumPending is State.NumPending without the unrecorded deliveries.
func (a Ahead) NumPending() uint64 {
	if a.Unrecorded() == 0 {
		return a.numPending
	}
	return a.log.Count(a.policy.filters, a.Next()) // no subtraction, since some of them may have been removed
}

// NumAckPending is State.NumAckPending with the unrecorded deliveries.
func (a Ahead) NumAckPending() int { return a.pending.live + int(a.Unrecorded()) }

// AtMaxAckPending is State.AtMaxAckPending with the unrecorded deliveries.
func (a Ahead) AtMaxAckPending() bool { return a.Room() == 0 }

// Room returns how many new messages may be delivered before any further ack is applied.
func (a Ahead) Room() uint64 {
	most := AckPendingMax
	if a.policy.maxAckPending > 0 {
		most = min(most, a.policy.maxAckPending)
	}
	return uint64(max(most-a.inFlight()-int(a.Unrecorded()), 0))
}

// CreditRoom is the part of Room that credit may cover. A settlement fills it with messages that nobody acks, so a quarter of
// max_ack_pending is left for the workers to go on with.
func (a Ahead) CreditRoom() uint64 {
	room := a.Room()
	return room - min(uint64(a.policy.maxAckPending+3)/4, room)
}

// Outstanding is State.Outstanding with the unrecorded deliveries.
func (a Ahead) Outstanding(seq, deliveries uint64) bool {
	return deliveries == 1 && seq >= a.cursor && seq < a.Next() || a.State.Outstanding(seq, deliveries)
}

// OnlyNew reports whether a Deliver would simply hand out the next new messages.
func (a Ahead) OnlyNew() bool { return !a.paused && a.pending.queued == 0 && a.skip.live == 0 }

// Spare returns how many messages may be delivered on credit now.
func (a Ahead) Spare() uint64 {
	if !a.OnlyNew() {
		return 0
	}
	return min(a.Credit()-a.Unrecorded(), a.Room())
}

// Deliver adds the Handoffs of up to count deliveries on credit to out, and returns the last delivery. It does not change the state.
func (a Ahead) Deliver(token, count uint64, out *effect.List) (last Position) {
	last = a.Delivered()
	from, pending := a.Next(), a.NumPending()

	for range min(count, a.Spare(), pending) {
		seq, found := a.log.Next(a.policy.filters, from, SpanMax)
		if !found {
			break
		}
		from, pending = seq+1, pending-1
		last.Consumer, last.Stream = last.Consumer+1, seq

		e := out.Add(effect.Handoff)
		e.Consumer, e.Token, e.Seq, e.ConsumerSeq, e.Deliveries, e.Pending = a.id, token, seq, last.Consumer, 1, pending
		e.Time, _ = a.log.Time(seq)
	}
	return last
}
