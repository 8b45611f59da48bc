package graph

import (
	"fmt"
	"slices"
)

// judge returns the first violation in what the owners have read last, or nil.
func (g *Graph) judge() *violation {
	for _, l := range g.links {
		if l.unfedAt != 0 && l.unfedAt < l.mayEnd && !l.copy.unknown {
			return violated("copy-cut-off", "%s has got interest retention, and at %d ms no consumer for its copy %s",
				l.origin.name, l.unfedAt/1e6, l.copy.owner.name)
		}
	}
	arrivals := map[*stream][]arrival{}
	for _, o := range g.owners {
		for _, s := range o.incarnations {
			if s.unknown {
				continue
			}
			arrivals[s] = slices.Clone(s.arrivals)
			for _, l := range s.links {
				if origin := l.servedBy(); origin != nil {
					arrivals[s] = append(arrivals[s], l.owed(origin, arrivals[origin])...)
				}
			}
			if v := s.checkConserved(arrivals[s]); v != nil {
				return v
			}
		}
	}
	for _, o := range g.owners {
		if s := o.stream; s != nil && !s.unknown {
			checks := []func() *violation{s.checkMirrored, s.checkConsumersExist, s.checkNoOrphans, s.checkFed, s.checkJobsArrived, s.checkJobsLeft}
			for _, check := range checks {
				if v := check(); v != nil {
					return v
				}
			}
		}
	}
	return nil
}

// checkConserved checks that each message that has arrived is stored, or was allowed to go.
func (s *stream) checkConserved(arrivals []arrival) *violation {
	for _, a := range arrivals {
		if s.has(a) || s.mayHaveRemoved(a) {
			continue
		}
		if keeper := s.keeper(a); keeper != "" {
			return violated("not-conserved", "%s lacks message %d on %s, sent at %d ms, although %s and %s",
				s.owner.name, a.id, a.subject, a.sentAt/1e6, a.why, keeper)
		}
	}
	return nil
}

func (s *stream) has(a arrival) bool {
	return slices.ContainsFunc(s.messages, func(m stored) bool { return m.message == a.message && (a.from == "" || m.source.origin == a.from) })
}

// keeper says why the retention policy had to keep a message. It returns "" if the policy may have let it go.
func (s *stream) keeper(a arrival) string {
	if s.config().Retention == workQueue {
		if s.mayBeAcked(a) || len(s.takers(a)) > 0 {
			return ""
		}
		return "no worker has acknowledged it, and no copy selects it"
	}
	// from and to enclose the times at which the message may have depended on interest.
	since, from, to := s.earliest(a.message), int64(never), int64(0)
	for _, v := range s.configs {
		if v.Retention == interest && v.ended >= since {
			from = min(from, max(v.mayBegin, since))
			to = v.ended
		}
	}
	if from == never {
		return "it has limits retention"
	}
	for _, c := range s.consumers {
		if c.begun <= from && c.mayEnd >= to && s.owes(c, a) {
			return fmt.Sprintf("consumer %s has not acknowledged it", c.name)
		}
	}
	return ""
}

// owes reports whether a consumer is certain to want a message, and not to have acknowledged it.
func (s *stream) owes(c *consumer, a arrival) bool {
	since, first := s.earliest(a.message), c.configs[0]
	if c.begun > since && first.DeliverPolicy != "all" {
		return false
	}
	if c.unknown || s.mayHaveDeleted(c) {
		return false
	}
	for _, v := range c.configs {
		if v.ended >= since && !a.selectedBy(v.filters()) {
			return false
		}
	}
	return !c.mayHaveAcked(a)
}

func (s *stream) mayBeAcked(a arrival) bool {
	return slices.ContainsFunc(s.consumers, func(c *consumer) bool { return c.mayHaveAcked(a) })
}

func (c *consumer) mayHaveAcked(a arrival) bool {
	return c.acked[a.message] || c.ackedThrough >= max(a.seq, 1) || c.asked && c.configs[0].AckPolicy == "none"
}

// takers returns the links that may have taken a message out of the stream.
func (s *stream) takers(a arrival) (takers []*link) {
	for _, l := range s.owner.graph.links {
		if l.origin == s.owner && l.ended >= s.earliest(a.message) && a.selectedBy(l.config.filters()) {
			takers = append(takers, l)
		}
	}
	return takers
}

// servedBy returns the stream with which the link has to catch up, or nil if there is none. A copy that may not change has nothing to catch
// up with: it is sealed, or is a stopped mirror with deny_purge.
func (l *link) servedBy() *stream {
	origin := l.origin.stream
	if !l.current() || l.copy.blocked || origin == nil || origin.unknown {
		return nil
	}
	return origin
}

// owed returns the messages that the link has to copy: those that the origin still has, and those that it had to keep for the copy.
func (l *link) owed(origin *stream, arrivals []arrival) (owed []arrival) {
	add := func(m *message, why string) {
		a := arrival{message: m, why: fmt.Sprintf(why, origin.owner.name)}
		if !l.copy.wasMirror() {
			a.from = origin.owner.name
		}
		owed = append(owed, a)
	}
	filters := l.config.filters()
	for _, m := range origin.messages {
		// A copy that was created again or restored takes over a consumer, which goes on after the messages that it has acknowledged.
		passed := origin.removesAcked() && m.sentAt <= l.inheritedAt
		if m.selectedBy(filters) && m.seq >= l.startSeq && !passed && !l.mayMistake(origin, m.message) {
			add(m.message, "its origin %s has it")
		}
	}
	for _, a := range arrivals {
		if !a.selectedBy(filters) || a.seq < l.startSeq || origin.has(a) || origin.mayHaveRemoved(a) {
			continue
		}
		since := origin.earliest(a.message)
		if l.fedSince <= since && !origin.emptiedSince(l.fedSince) {
			add(a.message, "its origin %s had a sourcing consumer for it")
		} else if origin.config().Retention == workQueue && l.inheritedAt < since && !origin.mayBeAcked(a) && slices.Equal(origin.takers(a), []*link{l}) {
			add(a.message, "nothing else can have taken it out of the work queue %s")
		}
	}
	return owed
}

// mayMistake reports whether a restored source can take a message for one that it has copied. Only timestamps tell it which messages a mirror
// has kept when it started over, and a clock that was set back gives new messages the timestamps of old ones. To do better, the mirror
// would have to tell its own sources when it has started over. The checker does not work out which timestamps collide.
func (l *link) mayMistake(origin *stream, m *message) bool {
	renumbered := origin.wasMirror() && origin.links[0].origin.mayRenumber()
	if !renumbered || l.copy.wasMirror() || l.copy.restoredAt == 0 {
		return false
	}

	clocks := l.origin.graph.clocks
	setback := clocks.Setback(m.sentAt)
	return setback > 0 && clocks.Leap(m.sentAt) > 0 && m.sentAt-setback <= l.copy.restoredAt
}

// checkMirrored checks that a mirror and its origin agree on the sequences that both have.
func (s *stream) checkMirrored() *violation {
	if s.config().Mirror == nil || s.links[0].servedBy() == nil {
		return nil
	}
	origin := s.links[0].servedBy()
	for _, theirs := range origin.messages {
		for _, ours := range s.messages {
			if ours.seq == theirs.seq && ours.message != theirs.message {
				return violated("copy-differs", "sequence %d is message %d in %s, and message %d in its mirror %s",
					ours.seq, theirs.id, origin.owner.name, ours.id, s.owner.name)
			}
		}
	}
	return nil
}

// checkConsumersExist checks that the server has deleted no consumer by itself, except those that live in memory.
func (s *stream) checkConsumersExist() *violation {
	for _, c := range s.consumers {
		listed := slices.ContainsFunc(s.listed, func(l listedConsumer) bool { return l.Name == c.name })
		if c.current() && !listed && !s.mayHaveDeleted(c) {
			return violated("not-conserved", "%s has lost its consumer %s", s.owner.name, c.name)
		}
	}
	return nil
}

// mayHaveForgotten reports whether a restart may have ended the state of a consumer.
func (s *stream) mayHaveForgotten(c *consumer) bool {
	return s.emptiedSince(c.mayBegin) || c.configs[0].Memory && s.owner.graph.env.LastRestart() >= max(c.mayBegin, 1)
}

// mayHaveDeleted reports whether a restart may have deleted a consumer. One whose interest keeps messages on disk has to stay.
func (s *stream) mayHaveDeleted(c *consumer) bool {
	dispensable := s.ever(c.mayBegin, func(v *streamVersion) bool { return v.Retention != interest })
	return s.emptiedSince(c.mayBegin) || s.mayHaveForgotten(c) && dispensable
}

// checkNoOrphans checks that each sourcing consumer belongs to a living copy and has its filters.
func (s *stream) checkNoOrphans() *violation {
	for i := range s.listed {
		c := &s.listed[i]
		explains := func(l *link) bool {
			if l.origin != s.owner || l.copy.owner.name != c.copyName() {
				return false
			}
			if l.current() {
				// With limits retention it holds nothing, and gets its filters when the retention changes back.
				dormant := l.config.External != nil && s.config().Retention == limits
				return c.feeds(l) || l.copy.unknown || dormant
			}
			// A consumer that came with a restore waits for its copy, which may be restored later.
			return l.mayBegin < s.restoredAt || l.mayEndUntold()
		}
		if c.copyName() != "" && !slices.ContainsFunc(s.owner.graph.links, explains) {
			return violated("orphan", "%s has the consumer %s with the filters %q, which %s does not ask for",
				s.owner.name, c.Name, c.Config.filters(), c.copyName())
		}
	}
	return nil
}

// mayEndUntold reports whether a link to another account or domain has ended, and its stream may have gone before the origin heard of that.
// Its consumer and its last jobs may then stay at the origin. The request to clean up must not outlive its stream, because it could delete
// the consumer of a new stream with the same name.
func (l *link) mayEndUntold() bool {
	s := l.copy
	if l.config.External == nil || l.current() {
		return false
	}
	deletedSince := s.owner.stream != s || s.restoredAt >= l.mayEnd
	return deletedSince || s.unknown || s.emptiedSince(l.mayEnd)
}

// checkFed checks that a stream that removes acknowledged messages has a sourcing consumer for each of its copies.
func (s *stream) checkFed() *violation {
	if s.config().Retention == limits {
		return nil
	}
	for _, l := range s.owner.graph.links {
		fed := slices.ContainsFunc(s.listed, func(c listedConsumer) bool { return c.feeds(l) })
		if l.servedBy() == s && !l.copy.unknown && !fed {
			return violated("copy-cut-off", "%s has %s retention, and no consumer for its copy %s with the filters %q",
				s.owner.name, s.config().Retention, l.copy.owner.name, l.config.filters())
		}
	}
	return nil
}
