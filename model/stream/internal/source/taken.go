package source

import (
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/subject"
)

// Taken recognizes, among the messages that lie ahead of a source, those that its stream has copied before. It is valid until the source
// switches incarnations.
type Taken struct {
	incarnation, shared uint64
	// highest is the last sequence of all its spans.
	highest uint64
	// own are the spans of the source, and trusted those of them that no message of the present incarnation has ruled out.
	own, trusted []span
	predecessors []predecessor
}

// predecessor is what another source of the same origin had taken when it was removed.
type predecessor struct {
	// patterns is nil if the spans have no gaps.
	patterns *subject.Patterns
	spans    []span
	// heirs are the filters of the sources that had replaced it before this one was added beside them. Its copies count as theirs.
	heirs []*subject.Patterns
}

// copied reports whether a message within the spans was copied, and no other source has inherited that copy.
func (p *predecessor) copied(on []byte) bool {
	selects := func(filters *subject.Patterns) bool { return filters.Matches(on) }
	return (p.patterns == nil || selects(p.patterns)) && !slices.ContainsFunc(p.heirs, selects)
}

// Taken returns what a source is to pass over. That includes what was copied by sources of the same origin that had been removed when it
// was added. Sources that are configured side by side each copy for themselves.
func (t *Sources) Taken(name []byte) *Taken {
	s := t.find(name)
	if s == nil {
		return &Taken{}
	}

	taken := &Taken{incarnation: s.Incarnation, shared: s.shared}
	ahead := func(all []span, counts func(span) bool) (kept []span) {
		for i := range all {
			if all[i].last.seq > s.Through && counts(all[i]) {
				kept = append(kept, all[i])
				taken.highest = max(taken.highest, all[i].last.seq)
			}
		}
		return kept
	}
	taken.own = ahead(s.spans, func(span) bool { return true })
	taken.trusted = slices.Clone(taken.own)
	if n := len(s.spans); n > 0 && s.runFirst != 0 { // the newest span is of the present run
		taken.ruleOut(s.spans[n-1].first)
		taken.ruleOut(s.spans[n-1].last)
	}

	origin := s.origin()
	for i := range t.list {
		other := &t.list[i]
		if other == s || !strings.HasPrefix(other.name, origin) {
			continue
		}
		p := predecessor{spans: ahead(other.spans, s.inherits)}
		if len(p.spans) == 0 {
			continue
		}
		if !other.namesConsumer {
			p.patterns = other.patterns()
		}
		taken.predecessors = append(taken.predecessors, p)
	}
	t.findHeirs(s, taken.predecessors)
	return taken
}

// findHeirs sets the heirs of a source's predecessors.
func (t *Sources) findHeirs(s *source, predecessors []predecessor) {
	if len(predecessors) == 0 {
		return
	}

	for i := range t.list {
		other := &t.list[i]
		wasThere := other.added < s.added && (other.retired == 0 || other.retired > s.added)
		if !wasThere || other.origin() != s.origin() {
			continue
		}

		patterns := other.patterns()
		for j := range predecessors {
			if p := &predecessors[j]; other.inherits(p.spans[len(p.spans)-1]) {
				p.heirs = append(p.heirs, patterns)
			}
		}
	}
}

// patterns returns the filters of the source.
func (s *source) patterns() *subject.Patterns {
	_, filters := jsapi.SplitIndexName(s.name)
	return subject.NewPatterns(filters)
}

// inherits reports whether a span of another source is exact, and had been retired when this source was added.
func (s *source) inherits(other span) bool {
	return !other.vague() && other.retired != 0 && other.retired <= s.added
}

// Has reports whether the stream has copied the message with a sequence, timestamp and subject in the origin. Call it for each message that
// is offered, in their order.
func (t *Taken) Has(seq uint64, time int64, subject []byte) bool {
	if seq > t.highest {
		return false
	}
	m := point{seq, time}
	// A source that was added again may remember an older stream of that name than its predecessors do.
	knows := func(p predecessor) bool { return explains(p.spans, t.own, t.incarnation, m) }
	if seq <= t.shared && contradicts(t.own, t.incarnation, m) && !slices.ContainsFunc(t.predecessors, knows) {
		t.shared = 0
	}
	t.ruleOut(m)

	covers := func(s span) bool { return (s.incarnation == t.incarnation || seq <= t.shared) && s.covers(m) }
	return slices.ContainsFunc(t.trusted, covers) || slices.ContainsFunc(t.predecessors, func(p predecessor) bool {
		return slices.ContainsFunc(p.spans, covers) && p.copied(subject)
	})
}

// ruleOut stops trusting the spans of other incarnations that have the sequence of a message and not its timestamp. The message may still
// fit a third incarnation, so shared alone would keep them in force.
func (t *Taken) ruleOut(m point) {
	if m.seq > t.shared {
		return
	}

	t.trusted = slices.DeleteFunc(t.trusted, func(s span) bool {
		hasSequence := !s.vague() && s.first.seq <= m.seq && m.seq <= s.last.seq
		return s.incarnation != t.incarnation && hasSequence && !s.covers(m)
	})
}
