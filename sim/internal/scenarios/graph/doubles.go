package graph

import (
	"slices"
	"strings"
)

// checkCopiedOnce checks that the sources of a stream have copied only what they select, once and in order.
func (s *stream) checkCopiedOnce() *violation {
	for i, m := range s.messages {
		if strings.HasPrefix(m.subject, s.owner.name) {
			continue
		}
		links := s.links
		if !s.wasMirror() {
			links = s.linksOf(m.source)
		}
		if len(links) == 0 || !m.selectedBy(links[0].config.filters()) {
			return violated("copy-differs", "%s has message %d on %s, which it does not select", s.owner.name, m.id, m.subject)
		}
		if s.wasMirror() {
			continue
		}

		// A source that is added again gets the jobs that it has passed over, if its new consumer offers them.
		mayGoBack := len(links) > 1 && slices.ContainsFunc(links[0].origin.incarnations, (*stream).removesAcked)
		for _, earlier := range s.messages[:i] {
			a, b := earlier.source, m.source
			if a.selection == b.selection && a.identity == b.identity && b.seq <= a.seq && !mayGoBack {
				return violated("copied-twice", "%s has sequence %d of %s after %d", s.owner.name, b.seq, b.origin, a.seq)
			}
			if earlier.message == m.message && a.origin == b.origin && !s.mayCopyAgain(m.message, a, b) {
				return violated("copied-twice", "%s has copied message %d of %s twice: as %+v and as %+v", s.owner.name, m.id, b.origin, a, b)
			}
		}
	}
	return nil
}

// linksOf returns the links that can have written a field. They are one source, which was removed and added again.
func (s *stream) linksOf(field sourceField) []*link {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *link) bool { return l.config.selection() != field.selection })
}

// mayCopyAgain reports whether the stream may have two copies of a message from one origin, with the given fields. As in nats-server, each
// source is a separate order to copy, so two sources that select a message at the same time both store it. One of the two may have
// inherited its copy from a source that it has replaced.
func (s *stream) mayCopyAgain(m *message, first, second sourceField) bool {
	later := s.linksOf(second)
	origin := later[0].origin
	switch {
	case origin.mayHaveStoredTwice(first, second):
		return true
	case first.selection == second.selection:
		return false
	case first.external != second.external:
		return true // nothing tells the copy that both ways lead to one stream
	}

	earlier := s.linksOf(first)
	mayOwnFirst := func(o *link) bool {
		return slices.ContainsFunc(earlier, func(e *link) bool { return e == o || e.mayEnd <= o.begun })
	}
	return slices.ContainsFunc(later, func(l *link) bool {
		return slices.ContainsFunc(s.links, func(o *link) bool {
			sideBySide := o.origin == origin && o.config.selection() != second.selection && o.mayBegin < l.mayEnd && l.mayBegin < o.mayEnd
			return sideBySide && m.selectedBy(o.config.filters()) && mayOwnFirst(o)
		})
	})
}

// mayHaveStoredTwice reports whether two fields may name two copies that streams of the owner's name have made of one message. Whether they
// were right to do so is judged there.
func (o *owner) mayHaveStoredTwice(first, second sourceField) bool {
	s := o.incarnations[0]
	switch {
	case !slices.ContainsFunc(o.incarnations, (*stream).mayHaveCopied):
		return false
	case first.seq != second.seq:
		return true
	case first.identity == second.identity:
		return false
	}
	// A restored stream copies again what it had copied after its backup.
	return o.mayStartOver() || first.seq > s.archivedThrough
}

// mayStartOver reports whether a stream of the owner's name may have begun anew without the messages of an earlier one.
func (o *owner) mayStartOver() bool {
	s := o.incarnations[0]
	if len(o.incarnations) > 1 || s.unknown || len(s.configs) == 0 {
		return true
	}
	return s.emptiedSince(s.mayBegin) || s.wasMirror() && s.links[0].origin.mayRenumber()
}

// mayRenumber reports whether sequences under the owner's name may have been used again, also after a restore.
func (o *owner) mayRenumber() bool { return o.mayStartOver() || o.incarnations[0].restoredAt != 0 }

// mayStopMirror reports whether a mirror of the owner's stream that ends at a sequence may take it for recreated. The mirror then has to
// stop, because one sequence would otherwise stand for two messages.
func (o *owner) mayStopMirror(lastSeq uint64) bool {
	s := o.incarnations[0]
	return o.mayStartOver() || s.restoredAt != 0 && lastSeq > s.archivedThrough
}
