package consumer

import "cmp"

// Under the ack policy "all", an ack also covers the earlier deliveries that a failed leader has recorded but never sent. So the next
// leader has the pending messages delivered again, in the order of the stream and before any newer message. Each of them counts as a
// redelivery, because a client may have had the message.

// RepeatMax bounds the pending messages that one Expedite examines under the ack policy "all".
const RepeatMax = 4096

// NextToRepeat returns the first message from a sequence on that Expedite would queue under the ack policy "all". It costs O(pending).
func (s *State) NextToRepeat(from uint64) (seq uint64, found bool) {
	for i := s.pending.search(from); i < len(s.pending.entries); i++ {
		if e := &s.pending.entries[i]; s.needsRepeat(e) {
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
		if s.needsRepeat(e) {
			s.pending.enqueue(e, atFront)
		}
	}
	b.Visits += uint64(examined)
}

// needsRepeat reports whether a pending message may come again now, and is not yet queued in the order of the stream.
func (s *State) needsRepeat(e *entry) bool {
	// A message that a NAK has delayed is left out. Its client has seen it, and has said when it wants the message again.
	outOfOrder := e.phase == waiting || e.queuedByTime()
	// A message that cannot come again keeps its ack wait, because a client may still be working on it.
	return outOfOrder && !s.policy.exhausted(uint64(e.deliveries)) && s.log.Matches(s.policy.filters, e.seq)
}
