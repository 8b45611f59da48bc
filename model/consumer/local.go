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
		cursor: s.cursor, skip: newSkipList(s.skip.all(nil)), delivered: s.delivered, floor: s.floor, numPending: s.numPending,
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

// ProgressBefore returns the position to which Seek has to move a consumer without acks, so that it delivers some of its messages again.
// These are given in ascending order, and give their consumer sequences back.
func (s *State) ProgressBefore(unsent []uint64) Progress {
	to := Progress{Delivered: s.delivered, Next: s.cursor}
	if len(unsent) > 0 {
		to.Delivered.Consumer -= uint64(len(unsent))
		to.Delivered.Stream = unsent[0] - 1
	}

	// The messages are listed, because last_per_subject or an earlier filter may have passed over those between them.
	for _, seq := range unsent {
		if s.log.Matches(s.policy.filters, seq) {
			to.Selected = append(to.Selected, seq)
		}
	}
	to.Selected = s.skip.all(to.Selected)
	return to
}

// NumSelected returns the number of messages that last_per_subject has selected and that are not delivered yet.
func (s *State) NumSelected() int { return s.skip.live }
