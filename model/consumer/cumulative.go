package consumer

import (
	"weir/model/command"
	"weir/model/jsapi"
)

// One cumulative acknowledgement can settle AckPendingMax messages, and remove them from the stream. The leader proposes such a one as a
// series of smaller ones, which is what a client that acknowledges more often would have sent. Nothing here affects the replicated state.

// claim is the highest message that a leader's cumulative acknowledgements will have settled once they are applied. Without it, every
// acknowledgement in a burst would seem to cover the messages of all earlier ones.
type claim struct{ term, through uint64 }

// Claim must be called for each Ack, Term and AckCopied that the leader of a term is about to propose. It returns about how many other
// messages of the consumer that settles. If those are more than most, it claims only a part: through is then below c.StreamSeq, and the
// leader must acknowledge it first and call Claim again.
func Claim(s *State, term uint64, c *command.Command, most int) (through uint64, others int) {
	if s.claim.term != term {
		s.claim = claim{term: term}
	}
	seq := c.StreamSeq
	if !isCumulative(s, c) || seq <= s.claim.through {
		return seq, 0
	}
	if p := &s.pending; seq-s.claim.through > 1 {
		from, to := p.search(s.claim.through+1), p.search(seq)
		others = min(to-from, most)
		// A part must end at a pending message. Naming an exhausted one would settle it, which the whole does not.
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

// isCumulative reports whether a command would settle the pending messages before its own too.
func isCumulative(s *State, c *command.Command) bool {
	switch {
	case c.Kind == command.AckCopied:
		return true
	case c.Kind == command.Term && s.rules.deadLetters:
		return false
	case s.rules.ack == jsapi.AckAll, s.rules.ack == jsapi.AckFlowControl && c.ConsumerSeq > s.floor.Consumer:
		return s.mayBeDelivered(c.StreamSeq)
	}
	return false
}

// applying notes that an acknowledgement of seq is being applied. The claim ends with the last of them, which may have no effect.
func (c *claim) applying(seq uint64) {
	if seq >= c.through {
		c.through = 0
	}
}
