package consumer

import (
	"weir/model/jsapi"
	"weir/model/seqset"
)

// With interest or work-queue retention a message stays while any consumer owes it. A consumer owes its undelivered and pending messages,
// and two more kinds that matter only for retention: exhausted messages, which reached max_deliver and can still be acknowledged, and
// unsent ones, which were delivered without acknowledgements but have not left the server.

// exhaustedSet holds the messages that reached max_deliver and were not acknowledged since.
type exhaustedSet struct {
	seqs seqset.Set
	// hash is the exclusive or of the hashes of the sequences.
	hash uint64
}

func (x *exhaustedSet) add(seq uint64) {
	if x.seqs.Add(seq) {
		x.hash ^= mix(seq)
	}
}

func (x *exhaustedSet) remove(seq uint64) bool {
	if x.seqs.Len() == 0 || !x.seqs.Remove(seq) {
		return false
	}
	x.hash ^= mix(seq)
	return true
}

// dropRange removes the sequences in [first, last]. ahead may be nil.
func (x *exhaustedSet) dropRange(b *Batch, first, last uint64, ahead *hashedSet) {
	switch x.seqs.CountRange(first, last) {
	case 0:
	case x.seqs.Len():
		x.clear()
	default:
		lost := x.seqs.Clone()
		x.seqs.RemoveRange(first, last)
		lost.Subtract(&x.seqs)
		x.hash ^= ahead.hashOf(b, &lost)
	}
}

// removeEachMax is the size up to which a set is removed sequence by sequence, which does not allocate.
const removeEachMax = 256

// removeAll subtracts a set. ahead may be nil.
func (x *exhaustedSet) removeAll(b *Batch, removed *seqset.Set, ahead *hashedSet) {
	if removed.Len() <= min(removeEachMax, x.seqs.Len()) && ahead == nil {
		for seq, ok := removed.First(); ok; seq, ok = removed.Next(seq + 1) {
			x.remove(seq)
		}
		return
	}
	lost := intersection(&x.seqs, removed)
	x.seqs.Subtract(lost)
	x.hash ^= ahead.hashOf(b, lost)
}

// hashAll returns the exclusive or of the hashes of the sequences.
func hashAll(seqs *seqset.Set) (hash uint64) {
	seqs.Ranges(func(first, last uint64) bool {
		for seq := first; seq <= last; seq++ {
			hash ^= mix(seq)
		}
		return true
	})
	return hash
}

func (x *exhaustedSet) clear() {
	x.seqs.Clear()
	x.hash = 0
}

// Owes reports whether the consumer still needs a message that its filters select.
func (s *State) Owes(seq uint64) bool {
	switch {
	case seq >= s.cursor:
		return true
	case s.unsent != 0 && seq >= s.unsent && seq <= s.delivered.Stream:
		return true
	case s.pending.find(seq) != nil, s.skip.has(seq):
		return true
	}
	return s.exhausted.seqs.Len() > 0 && s.exhausted.seqs.Contains(seq)
}

// NumExhausted returns the number of messages that the consumer has given up without a dead letter, and that the stream still holds.
func (s *State) NumExhausted() uint64 { return s.exhausted.seqs.Len() }

// LowestOwed is a sequence below which the consumer owes nothing.
func (s *State) LowestOwed() uint64 {
	lowest := s.cursor
	if e := s.pending.first(); e != nil {
		lowest = min(lowest, e.seq)
	}
	if seq, ok := s.skip.first(); ok {
		lowest = min(lowest, seq)
	}
	if seq, ok := s.exhausted.seqs.First(); ok {
		lowest = min(lowest, seq)
	}
	if s.unsent != 0 {
		lowest = min(lowest, s.unsent)
	}
	return lowest
}

// Cursor returns the sequence from which all selected messages are undelivered.
func (s *State) Cursor() uint64 { return s.cursor }

// Unsent returns the last delivered message, and reports whether the leader must propose an Ack for it once it has been sent. That is
// needed only with the ack policy "none" and interest retention.
func (s *State) Unsent() (through uint64, ok bool) { return s.delivered.Stream, s.unsent != 0 }

// acked records that a message was acknowledged.
func (b *Batch) acked(seq uint64) {
	if b.Retains {
		b.Acked = append(b.Acked, seq)
	}
}

// ackSent acks the unsent messages up to seq, which have now left the server.
func (s *State) ackSent(b *Batch, seq uint64) {
	if s.unsent == 0 || seq < s.unsent {
		return
	}
	through := min(seq, s.delivered.Stream)
	s.ackRange(b, s.unsent, through)
	s.unsent = through + 1
	if through == s.delivered.Stream {
		s.unsent = 0
	}
}

// forgetUnsentFrom precedes the undoing of the deliveries from a message on. The stream may then remove the messages between them.
func (s *State) forgetUnsentFrom(b *Batch, seq uint64) {
	if s.unsent == 0 {
		return
	}
	s.ackRange(b, max(s.unsent, seq), s.delivered.Stream)
	if s.unsent >= seq {
		s.unsent = 0
	}
}

// ackRange has the stream check who still owes the messages in [first, last] that the filters select.
func (s *State) ackRange(b *Batch, first, last uint64) {
	for at, ok := s.log.Next(s.policy.filters, first, ScanMax); ok && at <= last; at, ok = s.log.Next(s.policy.filters, at+1, ScanMax) {
		b.acked(at)
	}
}

// keepUnsent keeps a message that needs no acknowledgement in the stream until it has been sent.
func (s *State) keepUnsent(b *Batch, seq uint64) {
	if b.Retains && s.unsent == 0 && s.policy.ack == jsapi.AckNone {
		s.unsent = seq
	}
}
