package consumer

import (
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
)

// A consumer without acks is no more than a position. The methods in this file pass that between the replicated state and a copy that
// the leader serves on its own.

// Fork returns an independent copy of a consumer without acks, whose consumer sequence is higher by gap.
func (s *State) Fork(id uint64, log Log, gap uint64) *State {
	assert.True(s.policy.ack == jsapi.AckNone, "a forked consumer has no pending messages", s.id)
	fork := &State{
		id: id, name: s.name, created: s.created, config: s.config, options: s.options, log: log, policy: s.policy,
		cursor: s.cursor, skip: s.skip.clone(), delivered: s.delivered, floor: s.floor, numPending: s.numPending,
	}

	fork.delivered.Consumer += gap
	fork.floor.Consumer += gap
	return fork
}

// Seek moves a consumer without acks to the position of its copy, which was created at that time in Unix nanoseconds.
func (s *State) Seek(b *Batch, to *Progress, created int64) {
	before := s.urgency()
	s.Resume(&Progress{Delivered: to.Delivered, Selected: to.Selected, Next: to.Next}, rules.V7)
	s.created = created
	s.delivered.Last = to.Delivered.Last
	s.wake(b, before)
}

// SeekInSelection is Seek for a position among the initial values of last_per_subject, which are not listed in to. They are those that
// were selected from the messages below to.Next. Its cost is proportional to the distance that the consumer moves.
func (s *State) SeekInSelection(b *Batch, to *Progress, created int64) {
	before := s.urgency()
	s.moveTo(to.Delivered, s.selectedAfter(to.Delivered.Stream, to.Next), to.Next)
	s.created = created
	s.delivered.Last = to.Delivered.Last
	s.wake(b, before)
}

// selectedAfter returns a list that has all initial values of last_per_subject after a message, and perhaps earlier ones. end is the
// sequence below which they were selected. Only the values that this state no longer has are searched for in the stream.
func (s *State) selectedAfter(seq, end uint64) skipList {
	if end <= seq+1 {
		return skipList{}
	}
	if s.cursor != end {
		return newSkipList(s.log.LastSeqsBetween(s.policy.filters, seq+1, end-1, end))
	}
	selected := s.skip.clone()
	if seq < s.delivered.Stream {
		selected.add(s.log.LastSeqsBetween(s.policy.filters, seq+1, s.delivered.Stream, end))
	}
	return selected
}

// moveTo puts a consumer without acks behind a delivery. It goes on with the later messages of selected, and then with all from next on.
// Unlike Resume, it trusts that the selected messages are stored, match its filters, and lie below next.
func (s *State) moveTo(delivered Position, selected skipList, next uint64) {
	s.Resume(&Progress{Delivered: delivered, Next: next}, rules.V7)
	if s.cursor != next {
		return // the position lies behind the selection
	}
	selected.dropBelow(s.delivered.Stream + 1)
	s.skip = selected
	s.numPending += uint64(selected.live)
	s.check()
}

// NumSelected returns the number of messages that last_per_subject has selected and that are not delivered yet.
func (s *State) NumSelected() int { return s.skip.live }
