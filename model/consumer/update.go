package consumer

import (
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
)

// Update replaces the configuration with one that passed CheckUpdate, keeping the position. Pending messages that new filters do not select
// are not redelivered. A new deliver subject redelivers everything pending at once, as the old subscriber may be gone. Messages that would
// be redelivered but have reached max_deliver are given up, or left to Tick if b.Gradual is set. Unless it was expected, it costs O(pending).
//
// Credit that the leader has not returned is settled first, by the old configuration.
func (s *State) Update(b *Batch, config *jsapi.ConsumerConfig) {
	s.record(b, Settlement)
	before := s.urgency()
	old, u := s.policy, s.newUpdate(config, b.Gradual)
	u.redirected = u.redirected && b.Rules.Has(rules.RedirectRedelivers)
	s.config, s.policy = config, u.policy
	s.configJSON = ""
	anticipated := u.takeRemainder(s)
	if !slices.Equal(old.filters, s.policy.filters) {
		s.refilter()
	}
	if old.pauseUntil != s.policy.pauseUntil {
		s.pauseChanged(b)
	}
	if old.ordered != s.policy.ordered {
		s.rebuildChains()
	}
	if (u.redirected || !old.requeuesLike(&s.policy)) && (!anticipated || u.incomplete) {
		s.requeueAll(b, u)
	}
	if u.retimed && !u.redirected && !anticipated {
		s.pending.retime(&s.policy)
		b.Visits += uint64(s.pending.live)
	}
	s.wake(b, before)
	s.check()
}

// RefuseSwitch returns an error if an update would take too long, because it turns the order per subject on or off or removes the dead-letter
// subject while many messages are pending. Only the leader asks, when it proposes the update. That suffices, since the few Delivers in flight
// are all that can add pending messages before it is applied.
func (s *State) RefuseSwitch(config *jsapi.ConsumerConfig) *jsapi.Error {
	var change string
	switch {
	case s.pending.live <= SwitchPendingMax:
		return nil
	case s.policy.ordered != config.OrdersPerSubject():
		change = jsapi.MetadataSubjectOrder + " can not be changed"
	case s.policy.deadLetters && config.DeadLetterSubject() == "":
		change = jsapi.MetadataDeadLetter + " can not be removed"
	default:
		return nil
	}
	return jsapi.CodeConsumerCreate.With(fmt.Sprintf("%s while %d messages are unacknowledged; "+
		"lower max_ack_pending to %d and wait until no more than that are left, or reset the consumer", change, s.pending.live, SwitchPendingMax))
}

// update is what a new configuration means for the pending messages.
type update struct {
	policy policy
	// redirected is set for a new deliver subject, retimed for a new ack wait or backoff.
	redirected, retimed bool
	// gradual is Batch.Gradual.
	gradual bool
	// selects reports whether the new filters select a message. Only an expected update has it.
	selects func(seq uint64) bool
	// incomplete is set once anticipate has left a message to requeueAll.
	incomplete bool
}

func (s *State) newUpdate(config *jsapi.ConsumerConfig, gradual bool) *update {
	u := &update{policy: policyOf(config), redirected: s.config.Push() && s.config.DeliverSubject != config.DeliverSubject, gradual: gradual}
	u.retimed = !s.policy.waitsLike(&u.policy)
	return u
}

func (r *policy) waitsLike(o *policy) bool {
	return r.ackWaitNanos == o.ackWaitNanos && slices.Equal(r.backoffNanos, o.backoffNanos)
}

func (r *policy) requeuesLike(o *policy) bool {
	return r.waitsLike(o) && r.maxDeliver == o.maxDeliver && r.ordered == o.ordered && r.deadLetters == o.deadLetters &&
		slices.Equal(r.filters, o.filters)
}

// requeues reports whether the update decides anew what becomes of a message.
func (u *update) requeues(e *entry) bool {
	return e.phase != gone && (e.phase >= queued || u.redirected)
}

// due returns since when a message that the update requeues is due. A new subscriber gets all in the order of the stream.
func (u *update) due(e *entry) int64 {
	if e.phase == queued && !u.redirected {
		return e.deadline
	}
	return atFront
}

// postpones reports whether a message that the update requeues is left for Tick to give up.
func (u *update) postpones(e *entry) bool {
	return u.gradual && !e.phase.failed() && u.policy.spent(e)
}

// overdue returns the entry with a timer that has already run out. It is a delay, which a later ack wait does not change.
func (e *entry) overdue() entry {
	to := *e
	to.phase, to.deadline = delayed, e.last
	return to
}

// postponed reports whether the entry is a result of overdue. The delay of a NAK always ends after the last delivery.
func (e *entry) postponed() bool { return e.phase == delayed && e.deadline == e.last }

// ExpectedUpdate describes the update that the next command probably makes.
type ExpectedUpdate struct {
	// Config is the new configuration.
	Config *jsapi.ConsumerConfig
	// Gradual is what Batch.Gradual will be.
	Gradual bool
	// Selects reports whether the filters of Config select a message. It is first called by Remainders.Step.
	Selects func(seq uint64) bool
}

// ExpectUpdate is like ExpectRemovals for an update. It returns nil if that would change at most few pending messages, or if it turns the
// order per subject on or off.
func (s *State) ExpectUpdate(x ExpectedUpdate, few int) *Remainders {
	u, changed := s.newUpdate(x.Config, x.Gradual), s.pending.queued
	if u.redirected || u.retimed || u.policy.ordered { // held messages are not counted
		changed = s.pending.live
	}
	if changed <= few || !u.redirected && s.policy.requeuesLike(&u.policy) || s.policy.ordered != u.policy.ordered {
		return nil
	}
	u.selects = x.Selects
	rs := s.ExpectRemovals([]*seqset.Set{{}})
	rs.list[0].update = u
	return rs
}

// drops reports whether the update ends a message without any effect, because the filters no longer select it.
func (u *update) drops(e *entry) bool {
	return u.requeues(e) && !e.phase.failed() && !u.policy.spent(e) && !u.selects(e.seq)
}

// anticipate changes a copy of an entry that is not dropped as the update will. blocked is set if an older message of its subject remains.
// Giving a message up has effects, and is left to requeueAll.
func (u *update) anticipate(e *entry, blocked bool) {
	switch {
	case !u.requeues(e):
		if u.retimed && e.phase == waiting {
			e.deadline = u.policy.deadline(e.last, e.attempts())
		}
	case u.postpones(e):
		*e = e.overdue()
	case e.phase.failed():
		u.incomplete = u.incomplete || !u.policy.deadLetters
	case u.policy.spent(e):
		u.incomplete = true
	case blocked:
		e.phase, e.deadline = held, never
	default:
		e.phase, e.deadline = queued, u.due(e)
	}
}

// takeRemainder replaces the pending set with the copy that anticipates u, and reports whether there is one. It sets u.incomplete, and
// drops all other work.
func (u *update) takeRemainder(s *State) bool {
	defer s.remainders.Drop()
	if len(s.remainders.list) == 0 {
		return false
	}
	r := s.remainders.list[0]
	if x := r.update; x == nil || !r.done || r.basis != s.pending.hash ||
		x.redirected != u.redirected || x.gradual != u.gradual || !x.policy.requeuesLike(&u.policy) {
		return false
	}
	first := s.pending.first()
	s.pending, u.incomplete = r.pending, r.update.incomplete
	if first != nil {
		s.raiseFloor(r.lost.Contains(first.seq))
	}
	return true
}

// refilter recomputes the undelivered messages for new filters.
func (s *State) refilter() {
	for _, seq := range s.skip.all(nil) {
		if !s.log.Matches(s.policy.filters, seq) {
			s.skip.remove(seq)
		}
	}
	s.numPending = uint64(s.skip.live) + s.log.Count(s.policy.filters, s.cursor)
}

// requeueAll applies the new rules to the messages that wait for redelivery or, after a redirection, to all pending ones.
func (s *State) requeueAll(b *Batch, u *update) {
	for i := s.pending.head; i < len(s.pending.entries); i++ {
		e := &s.pending.entries[i]
		if !u.requeues(e) {
			continue
		}
		if b.Visits++; u.postpones(e) {
			s.pending.update(e, e.overdue())
		} else {
			s.requeue(b, e, u.due(e))
		}
	}
}
