package consumer

import (
	"math"

	"weir/model/command"
	"weir/model/jsapi"
)

// One cumulative acknowledgement can ack AckPendingMax messages, and remove them from the stream. The leader proposes such a one as a
// series of smaller ones, which is what a client that acknowledges more often would have sent. Nothing here affects the replicated state.

// claim is the highest message that a leader's cumulative acks will have covered once they are applied. Without it, every
// acknowledgement in a burst would seem to cover the messages of all earlier ones.
type claim struct{ term, through uint64 }

// Claim must be called for each Ack, Term and AckCopied that the leader of a term is about to propose. It returns about how many other
// messages of the consumer that acks. If those are more than most, it claims only a part: through is then below c.StreamSeq, and the
// leader must acknowledge it first and call Claim again. It amends c if that contradicts what was delivered.
func (s *State) Claim(term uint64, c *command.Command, most int) (through uint64, others int) {
	if s.claim.term != term {
		s.claim = claim{term: term}
	}
	if !s.isCumulative(c) || c.Kind != command.AckCopied && !s.vet(c, most) {
		return c.StreamSeq, 0
	}
	seq := c.StreamSeq
	if seq <= s.claim.through {
		return seq, 0
	}
	if p := &s.pending; seq-s.claim.through > 1 {
		from, to := p.search(s.claim.through+1), p.search(seq)
		others = min(to-from, most)
		// A part must end at a pending message. Naming an exhausted one would ack it, which the whole does not.
		for i := from + most; i < to; i++ {
			if p.entries[i].phase != gone {
				seq = p.entries[i].seq
				break
			}
		}
	}
	s.claim.through = seq
	return seq, others
}

// vet reports whether a client's cumulative acknowledgement takes effect, and makes sure that this is still so when it is applied.
// Otherwise one could ack, undivided, what the leader took for claimed or did not count at all.
func (s *State) vet(c *command.Command, most int) bool {
	p := &s.pending
	if !s.mayBeDelivered(c.StreamSeq) {
		if p.live > most && !s.exhausted.seqs.Contains(c.StreamSeq) {
			c.StreamSeq = math.MaxInt64 // a Deliver in flight could otherwise reach the message first
		}
		return false
	}
	if s.policy.ack == jsapi.AckFlowControl {
		// It has no effect once the floor has reached its consumer sequence, which must not happen while it has messages to ack.
		if last := p.search(c.StreamSeq+1) - 1; last >= p.head {
			c.ConsumerSeq = max(c.ConsumerSeq, p.entries[last].cseq)
		}
	}
	return true
}

// isCumulative reports whether a command for a delivered message would ack the pending messages before its own too.
func (s *State) isCumulative(c *command.Command) bool {
	switch {
	case c.Kind == command.AckCopied:
		return true
	case c.Kind == command.Term && s.policy.deadLetters:
		return false
	}
	return s.policy.ack == jsapi.AckAll || s.policy.ack == jsapi.AckFlowControl && c.ConsumerSeq > s.floor.Consumer
}

// applying notes that an acknowledgement of seq is being applied. The claim ends with the last of them, which may have no effect.
func (c *claim) applying(seq uint64) {
	if seq >= c.through {
		c.through = 0
	}
}
