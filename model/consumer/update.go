package consumer

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/seqset"
)

// Update replaces the configuration with one that passed CheckUpdate, keeping the position. Pending messages that new filters do not select
// are not redelivered. A new deliver subject redelivers everything pending at once, as the old subscriber may be gone. It costs O(pending).
func (s *State) Update(b *Batch, config *jsapi.ConsumerConfig) {
	before := s.urgency()
	old, u := s.rules, newUpdate(s, config)
	s.config, s.rules = config, u.rules
	s.configJSON = ""
	anticipated := s.remainders.takeUpdate(&s.pending, u)
	refiltered := !slices.Equal(old.filters, s.rules.filters)
	if refiltered {
		s.refilter()
	}
	waitChanged := !old.waitsLike(&s.rules)
	if old.pauseUntil != s.rules.pauseUntil {
		s.pauseChanged(b)
	}
	if old.ordered != s.rules.ordered {
		s.rebuildChains()
	}
	switch {
	case u.simple:
	case u.redirected:
		s.requeueAll(b)
	case refiltered || waitChanged || old.maxDeliver != s.rules.maxDeliver, old.ordered != s.rules.ordered, old.deadLetters != s.rules.deadLetters:
		s.reapplyRules(b, waitChanged && !anticipated)
	}
	s.wake(b, before)
	s.check()
}

// update is what a new configuration means for the pending messages.
type update struct {
	rules      rules
	redirected bool
	// simple is set as long as a redirection only queues the messages that anticipate has seen in log.
	simple bool
	log    Log
}

func newUpdate(s *State, config *jsapi.ConsumerConfig) *update {
	return &update{rules: deriveRules(config), redirected: s.config.Push() && s.config.DeliverSubject != config.DeliverSubject}
}

func (r *rules) waitsLike(o *rules) bool {
	return r.ackWaitNanos == o.ackWaitNanos && slices.Equal(r.backoffNanos, o.backoffNanos)
}

func (r *rules) requeuesLike(o *rules) bool {
	return r.waitsLike(o) && r.maxDeliver == o.maxDeliver && r.ordered == o.ordered && slices.Equal(r.filters, o.filters)
}

// ExpectUpdate is like ExpectRemovals for an update to config. It returns nil if that would change at most few pending messages.
func ExpectUpdate(s *State, config *jsapi.ConsumerConfig, few int) *Remainders {
	u := newUpdate(s, config)
	if s.pending.live <= few || !u.redirected && s.rules.waitsLike(&u.rules) {
		return nil
	}
	u.log, u.simple = s.log, u.redirected && !u.rules.ordered && slices.Equal(s.rules.filters, u.rules.filters)
	rs := ExpectRemovals(s, []*seqset.Set{{}})
	rs.list[0].update = u
	return rs
}

// anticipate changes a copy of an entry as the update will. The exceptions among the queued ones are left to requeueAll.
func (u *update) anticipate(e *entry) {
	switch {
	case u.redirected && e.phase < queued:
		e.phase, e.deadline = queued, never
	case e.phase == waiting:
		e.deadline = u.rules.deadline(e.last, uint64(e.deliveries))
	}
	u.simple = u.simple && e.phase == queued && !u.rules.exhausted(uint64(e.deliveries)) && u.log.Matches(u.rules.filters, e.seq)
}

// takeUpdate replaces p with the copy that anticipates u, and reports whether there is one. It sets u.simple, and drops all other work.
func (rs *Remainders) takeUpdate(p *pendingSet, u *update) bool {
	defer rs.Drop()
	if len(rs.list) == 0 {
		return false
	}
	r := rs.list[0]
	if r.update == nil || !r.done || r.basis != p.hash || r.update.redirected != u.redirected || !r.update.rules.requeuesLike(&u.rules) {
		return false
	}
	*p, u.simple = r.pending, r.update.simple
	return true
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
			if e.phase < queued {
				b.Visits++
			}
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
		b.Visits += uint64(s.pending.live)
	}
}
