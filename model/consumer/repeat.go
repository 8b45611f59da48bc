package consumer

import (
	"cmp"
	"math"

	"weir/model/rules"
)

// Under the ack policy "all", an ack also covers the earlier deliveries that a failed leader has recorded but never sent. So the next
// leader has the pending messages delivered again, in the order of the stream and before any newer message.
//
// A client may have had such a message, so its delivery count rises. But the reader has not failed, so the interrupted delivery uses up no
// attempt. With a max_deliver of 2, for example:
//
//	event                     deliveries  interrupted  attempts
//	Deliver                   1           0            1
//	Expedite, Deliver         2           1            1
//	Nak, Deliver              3           1            2
//	Expedite, Deliver         4           2            2
//	Nak: the message is given up

// RepeatMax bounds the pending messages that one Expedite examines under the ack policy "all".
const RepeatMax = 4096

// NextToRepeat returns the first message from a sequence on that Expedite would queue under the ack policy "all". It costs O(pending).
func (s *State) NextToRepeat(from uint64, version rules.Version) (seq uint64, found bool) {
	for i := s.pending.search(from); i < len(s.pending.entries); i++ {
		if e := &s.pending.entries[i]; s.needsRepeat(e, version) {
			return e.seq, true
		}
	}
	return 0, false
}

// ReaderAt returns the consumer sequence up to which no delivery is left in the buffer of the reader, under the ack policy "all". Unlike
// the ack floor, it tells the ack of a message from that of its repeat. Replicas may differ in it.
func (s *State) ReaderAt() uint64 {
	return min(cmp.Or(s.readerAt, s.floor.Consumer), s.delivered.Consumer)
}

// PendingDeliveries returns the sum of the delivery counts of the pending messages. It costs O(pending).
func (s *State) PendingDeliveries() (sum uint64) {
	for _, e := range s.pending.entries[s.pending.head:] {
		if e.phase != gone {
			sum += uint64(e.deliveries)
		}
	}
	return sum
}

// repeat queues the first RepeatMax pending messages from a sequence on, as far as they need that, ahead of all other redeliveries.
func (s *State) repeat(b *Batch, from uint64) {
	examined := 0
	for i := s.pending.search(from); i < len(s.pending.entries) && examined < RepeatMax; i++ {
		e := &s.pending.entries[i]
		if e.phase == gone {
			continue // replicas differ in their gaps, so these must not count
		}
		examined++
		if s.needsRepeat(e, b.Rules) {
			s.pending.update(e, e.repeated(b.Rules))
		}
	}
	b.Visits += uint64(examined)
}

// needsRepeat reports whether a pending message may come again now, and is not yet queued in the order of the stream.
func (s *State) needsRepeat(e *entry, version rules.Version) bool {
	// A message that a NAK has delayed is left out. Its client has seen it, and has said when it wants the message again.
	outOfOrder := e.phase == waiting || e.queuedByTime()
	// A message that cannot come again keeps its ack wait, because a client may still be working on it.
	return outOfOrder && !s.policy.spent(new(e.repeated(version))) && s.log.Matches(s.policy.filters, e.seq)
}

// repeated returns the entry as an Expedite queues it. A delivery that has already timed out or been refused remains an attempt.
func (e *entry) repeated(version rules.Version) entry {
	to := *e
	to.phase, to.deadline = queued, atFront

	// A restored message waits even if it was queued, and may have no attempt to get back.
	underWay := e.phase == waiting && e.attempts() > 0
	if underWay && e.interrupted < math.MaxUint16 && version.Has(rules.RepeatsUseNoAttempt) {
		to.interrupted++
	}
	return to
}
