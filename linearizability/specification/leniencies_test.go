package specification

import "slices"

// A leniency is a way in which the checker is weaker than the specification on purpose. It makes a puzzle easier to solve. Whatever a
// leniency allows is a bug that the property cannot find, so keep each as narrow as the checker permits.
type leniency struct {
	// name is the one under which docs/histories.md explains it.
	name   string
	weaken func(*puzzle)
}

var leniencies = []leniency{
	{"Refusals", weakenRefusals},
	{"Workers", weakenWorkers},
	{"Due messages", weakenDueMessages},
	{"Order of expiry", weakenOrderOfExpiry},
	{"Watches", weakenWatches},
	{"The final state", weakenFinalState},
}

func (h *history) solvableWith(granted ...leniency) bool {
	p := newPuzzle(h)
	for _, l := range granted {
		l.weaken(p)
	}
	return p.solvable()
}

// observes returns a step that changes nothing, and is possible whenever a condition holds.
func observes(holds func(*Stream) bool) step {
	return func(s *Stream, _ Time) []*Stream { return only(holds(s), s) }
}

func unchecked(s *Stream, _ Time) []*Stream { return only(true, s) }

func impossible(*Stream, Time) []*Stream { return nil }

func either(a, b step) step {
	return func(s *Stream, now Time) []*Stream { return append(a(s, now), b(s, now)...) }
}

func weakenRefusals(p *puzzle) {
	for i, e := range p.events {
		switch {
		case e.Result == Full, e.Result == DuplicateInBatch, e.Result == OtherSubject, e.Result == WrongSequence && len(e.drafts) > 1:
			p.events[i].step = unchecked
		case e.Result == WrongSequence:
			d := e.drafts[0]
			broken := func(expected *int, actual int) bool { return expected != nil && *expected != actual && e.Seq == actual }
			p.events[i].step = observes(func(s *Stream) bool {
				isNew := newest(s.Effects, withInput(d.Input)).Seq == 0
				return isNew && (broken(d.ExpectLast, s.LastSeq) || broken(d.ExpectOnSubject, s.GetLast(d.Subject).Seq))
			})
		}
	}
}

func weakenWorkers(p *puzzle) {
	for i, e := range p.events {
		switch {
		case e.kind == deliver:
			p.events[i] = p.readFor(e.operation)
		case e.kind == consumerInfo, e.kind == ack && !p.WorkQueue:
			p.events[i].step = unchecked
		case e.kind == ack:
			p.events[i].step = func(s *Stream, _ Time) []*Stream {
				next := s.Clone()
				next.Delete(e.at)
				return only(e.at <= s.LastSeq, next)
			}
		}
	}
}

// readFor returns a read of a delivered message, at any time since the request for the consumer. It rules out only the messages that the
// deliver policy excludes because of a publish that was acknowledged before that request.
func (p *puzzle) readFor(delivery *operation) event {
	c := p.creation()
	old := func(m Message) bool {
		w, _ := p.writer(m.Value)
		return !w.unanswered && w.returned < c.called
	}
	return event{&operation{called: c.called, returned: delivery.returned}, observes(func(s *Stream) bool {
		m := s.Get(delivery.Seq)
		if showing(m) != delivery.answer || !on(c.filter)(m) {
			return false
		}
		newer := s.matching(func(n Message) bool { return n.Seq > m.Seq && n.Subject == m.Subject })
		outdated := slices.ContainsFunc(newer, func(n Message) bool { return old(n) && !p.due(n, delivery.returned) })
		excluded := c.policy == DeliverNew && old(m) || c.policy == DeliverLastPerSubject && outdated
		return !excluded
	})}
}

// weakenWatches splits each delivery into a read and the claim that nothing was skipped. Consumer.Skipped then has the messages that the
// watch may skip, because of a publish that was sent before the watch existed and has really been stored.
func weakenWatches(p *puzzle) {
	c := p.creation()
	if p.find(func(o *operation) bool { return o.kind == watch }) == nil {
		return
	}

	for i, e := range p.events {
		switch {
		case e.kind == create:
			p.events[i].step = unchecked
		case e.kind == publish && e.called <= c.returned:
			p.events[i].step = func(s *Stream, now Time) []*Stream {
				states := e.step(s, now)
				for _, next := range states {
					if next.LastSeq > s.LastSeq {
						allowSkips(next, e.drafts, c.policy)
					}
				}
				return states
			}
		case e.kind == watch:
			p.events = append(p.events, p.readFor(e.operation))
			p.events[i].step = observes(func(s *Stream) bool {
				missed := s.matching(func(m Message) bool {
					policyApplies := c.policy != DeliverNew || e.at == 0
					excused := policyApplies && slices.Contains(s.Consumer.Skipped, m.Seq) || p.due(m, e.returned)
					return e.at < m.Seq && m.Seq < e.Seq && on(c.filter)(m) && !excused
				})
				return e.at < e.Seq && e.Seq <= s.LastSeq && len(missed) == 0
			})
		}
	}
}

// allowSkips notes what a watch would skip because of drafts that have just been stored.
func allowSkips(s *Stream, drafts []Draft, policy DeliverPolicy) {
	for i, d := range drafts {
		seq := s.LastSeq - len(drafts) + 1 + i
		switch policy {
		case DeliverNew:
			s.Consumer.Skipped = append(s.Consumer.Skipped, seq)
		case DeliverLastPerSubject:
			previous := newest(s.Messages, func(m Message) bool { return m.Subject == d.Subject && m.Seq < seq })
			s.Consumer.Skipped = append(s.Consumer.Skipped, previous.Seq)
		}
	}
}

func weakenFinalState(p *puzzle) {
	for i, e := range p.events {
		if e.kind != final || p.MaxAge == 0 && !p.leavesInAnyOrder() {
			continue
		}
		p.events[i].step = observes(func(s *Stream) bool { return s.LastSeq == e.Seq })
		for seq, value := range e.contents {
			if value != 0 || 0 < seq && seq <= e.Seq {
				p.events = append(p.events, event{e.operation, observes(func(s *Stream) bool { return s.Get(seq).Value == int(value) })})
			}
		}
	}
}

func weakenOrderOfExpiry(p *puzzle) {
	if p.MaxAge == 0 || !p.leavesInAnyOrder() {
		return
	}
	expireAny := func(s *Stream, now Time) (states []*Stream) {
		for _, m := range s.matching(func(m Message) bool { return now-m.Sent >= p.MaxAge }) {
			states = append(states, without(s, at(m.Seq)))
		}
		return states
	}
	p.unasked = append(p.unasked, expireAny)
}

// leavesInAnyOrder reports whether acks or TTLs remove messages.
func (h *history) leavesInAnyOrder() bool {
	hasTTL := func(d Draft) bool { return d.TTL > 0 }
	return h.WorkQueue || h.find(func(o *operation) bool { return slices.ContainsFunc(o.drafts, hasTTL) }) != nil
}

// due reports whether a message is old enough to expire at a time, or has been sent an ack that removes it.
func (h *history) due(m Message, now Time) bool {
	acked := h.WorkQueue && h.find(func(o *operation) bool { return o.kind == ack && o.at == m.Seq && o.called <= now }) != nil
	return acked || m.TTL > 0 && now-m.Sent >= m.TTL || h.MaxAge > 0 && now-m.Sent >= h.MaxAge
}

func without(s *Stream, gone predicate) *Stream {
	next := s.Clone()
	next.Messages = slices.DeleteFunc(next.Messages, gone)
	return next
}

// weakenDueMessages lets counts, limits and unreported totals overlook due messages, which stay in the stream all the same.
func weakenDueMessages(p *puzzle) {
	for i, e := range p.events {
		stores := e.kind == publish && (e.unanswered || e.Result == Stored)
		switch {
		case stores && e.drafts[0].Incr != 0:
			p.events[i].step = either(e.step, p.addOverlooking(e.operation))
		case !p.leavesInAnyOrder():
		case e.kind == info && !e.unanswered && !p.DiscardNew && 0 < p.MaxMsgs && p.MaxMsgs < e.count:
			p.events[i].step = impossible // Overlooked messages do not excuse a count above the limit.
		case stores:
			p.events[i].step = either(e.step, p.publishOverlooking(e.operation))
		case e.is(info, purge):
			p.events[i].step = either(e.step, p.countOverlooking(e.operation))
		}
	}
}

// addOverlooking lets the additions that report no total begin again at 0, if the last message of their counter is due.
func (p *puzzle) addOverlooking(o *operation) step {
	return func(s *Stream, now Time) (states []*Stream) {
		variants := [][]Draft{o.drafts}
		for i, d := range o.drafts {
			previous := s.GetLast(d.Subject)
			reported := !o.unanswered && i == len(o.drafts)-1
			first := slices.IndexFunc(o.drafts, func(other Draft) bool { return other.Subject == d.Subject }) == i
			if reported || !first || !p.due(previous, now) {
				continue
			}
			for _, drafts := range variants {
				drafts = slices.Clone(drafts)
				drafts[i].Incr -= previous.Total
				variants = append(variants, drafts)
			}
		}

		for _, drafts := range variants[1:] {
			variant := *o
			variant.drafts = drafts
			states = append(states, variant.strictly(s, now)...)
		}
		return states
	}
}

func (p *puzzle) countOverlooking(o *operation) step {
	return func(s *Stream, now Time) []*Stream {
		due := func(m Message) bool { return p.due(m, now) && m.Seq != o.first }
		a, least := o.serve(s.Clone()), o.serve(without(s, due)).count
		a.count = min(max(o.count, least), a.count)

		next := s.Clone()
		if o.kind == purge {
			spared := purgeOverlooking(next, o.filter, o.keep, due)
			if o.filter == AllSubjects && o.keep == 0 {
				next.Effects = nil
			}
			if o.unanswered || o.count > 0 {
				makeDue(next, spared)
			}
		}
		return only(o.fits(a), next)
	}
}

func (p *puzzle) publishOverlooking(o *operation) step {
	return func(s *Stream, now Time) []*Stream {
		// IDs and conditions overlook nothing.
		unlimited := s.Clone()
		unlimited.MaxMsgs = 0
		if a := o.serve(unlimited); a.Result != Stored || !o.fits(a) {
			return nil
		}

		next := s.Clone()
		due := func(m Message) bool { return m.Seq <= s.LastSeq && p.due(m, now) }
		for _, d := range o.drafts {
			if !next.HasRoom(d) && !without(next, due).HasRoom(d) {
				return nil
			}
			next.append(Message{Draft: d, Seq: next.LastSeq + 1})
			if p.MaxMsgsPerSubject > 0 {
				makeDue(next, purgeOverlooking(next, d.Subject, p.MaxMsgsPerSubject, due))
			}
			if p.MaxMsgs > 0 && !p.DiscardNew {
				makeDue(next, purgeOverlooking(next, AllSubjects, p.MaxMsgs, due))
			}
			if d.Rollup {
				next.Purge(d.Subject, 1)
			}
		}
		return only(true, next)
	}
}

// purgeOverlooking is Stream.Purge, except that it spares the messages which only due messages push out, and returns their sequences.
func purgeOverlooking(s *Stream, filter string, keep int, due predicate) (spared []int) {
	newer, newerNotDue := 0, 0
	for _, m := range slices.Backward(s.matching(on(filter))) {
		if newerNotDue >= keep {
			s.Delete(m.Seq)
		} else if newer >= keep {
			spared = append(spared, m.Seq)
		}
		newer++
		if !due(m) {
			newerNotDue++
		}
	}
	return spared
}

// makeDue lets messages leave at any time, even those that had no TTL.
func makeDue(s *Stream, seqs []int) {
	for _, seq := range seqs {
		m := &s.Messages[slices.IndexFunc(s.Messages, at(seq))]
		m.Sent, m.TTL = -1, 1
	}
}
