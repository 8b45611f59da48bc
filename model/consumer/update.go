package consumer

import (
	"slices"

	"weir/model/jsapi"
)

// Update replaces the configuration with one that passed CheckUpdate, keeping the position. Pending messages that new filters do not select
// are not redelivered. A new deliver subject redelivers everything pending at once, as the old subscriber may be gone. It costs O(pending).
func (s *State) Update(b *Batch, config *jsapi.ConsumerConfig) {
	before := s.urgency()
	old, redirected := s.rules, s.config.Push() && s.config.DeliverSubject != config.DeliverSubject
	s.config, s.rules = config, deriveRules(config)
	s.configJSON = ""
	s.remainders.Drop()
	refiltered := !slices.Equal(old.filters, s.rules.filters)
	if refiltered {
		s.refilter()
	}
	waitChanged := old.ackWaitNanos != s.rules.ackWaitNanos || !slices.Equal(old.backoffNanos, s.rules.backoffNanos)
	if old.pauseUntil != s.rules.pauseUntil {
		s.pauseChanged(b)
	}
	if old.ordered != s.rules.ordered {
		s.rebuildChains()
	}
	switch {
	case redirected:
		s.requeueAll(b)
	case refiltered || waitChanged || old.maxDeliver != s.rules.maxDeliver, old.ordered != s.rules.ordered, old.deadLetters != s.rules.deadLetters:
		s.reapplyRules(b, waitChanged)
	}
	s.wake(b, before)
	s.check()
}

// refilter recomputes the undelivered messages for new filters.
func (s *State) refilter() {
	for _, seq := range s.skip.all(nil) {
		if !s.log.Matches(s.rules.filters, seq) {
			s.skip.remove(seq)
		}
	}
	s.numPending = uint64(s.skip.live) + s.log.Count(s.rules.filters, s.cursor)
}

// requeueAll queues every pending message for redelivery.
func (s *State) requeueAll(b *Batch) {
	for i := s.pending.head; i < len(s.pending.entries); i++ {
		if e := &s.pending.entries[i]; e.phase != gone {
			s.requeue(b, e)
		}
	}
}

// reapplyRules applies changed rules to every pending message.
func (s *State) reapplyRules(b *Batch, waitChanged bool) {
	for i := s.pending.head; i < len(s.pending.entries); i++ {
		if e := &s.pending.entries[i]; e.phase >= queued && e.phase != gone {
			s.requeue(b, e)
		}
	}
	if waitChanged {
		s.pending.retime(&s.rules)
	}
}
