package stream

import (
	"errors"
	"slices"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
	"weir/model/subject"
)

// transforms are the compiled subject transforms of a configuration. Each is nil if it is not configured.
type transforms struct {
	published *subject.Mapping   // applies to every incoming message
	mirrored  []*subject.Mapping // apply to a mirror's messages, before published; the first match wins
	republish *subject.Mapping
	// hidden has the patterns of jsapi.MetadataHidden, and own has the stream's subjects; see skips.
	hidden *subject.Patterns
	own    []string
	// arena holds the subjects produced during the current entry. Effects refer to it.
	arena []byte
}

func compileTransforms(config *jsapi.StreamConfig) (t transforms, err error) {
	compile := func(source, destination string) *subject.Mapping {
		mapping, invalid := subject.NewMapping(source, destination)
		err = errors.Join(err, invalid)
		return mapping
	}
	if c := config.SubjectTransform; c != nil {
		t.published = compile(c.Source, c.Destination)
	}
	if config.Mirror != nil {
		for _, c := range config.Mirror.SubjectTransforms {
			t.mirrored = append(t.mirrored, compile(c.Source, c.Destination))
		}
	}
	if c := config.Republish; c != nil {
		t.republish = compile(c.Source, c.Destination)
	}
	if hidden := config.Hidden(); len(hidden) > 0 {
		t.hidden, t.own = subject.NewPatterns(hidden), config.Subjects
	}
	return t, err
}

// skips reports whether published and republish must leave a message alone, because a user who has configured them may not read it. The
// stream's own subjects are exempt: whoever adds one has been allowed to have it renamed.
func (t *transforms) skips(text []byte, version rules.Version) bool {
	return t.hidden != nil && version.Has(rules.StreamsHideSubjects) && t.hidden.Matches(text) &&
		!slices.ContainsFunc(t.own, func(pattern string) bool { return subject.Matches(text, pattern) })
}

// rename applies the stream's own subject transform.
func (w *writer) rename(from []byte) []byte {
	if w.transforms.published == nil || w.transforms.skips(from, w.entry.Rules) {
		return from
	}
	to, _ := w.transform(from, w.transforms.published)
	return to
}

// transform applies the first matching transform to a subject. Without a match it returns the subject unchanged.
func (w *writer) transform(from []byte, list ...*subject.Mapping) (to []byte, matched bool) {
	for _, mapping := range list {
		if mapping == nil {
			continue
		}
		start := len(w.transforms.arena)
		if arena, applies := mapping.Append(w.transforms.arena, from, w.random()); applies {
			w.transforms.arena = arena
			return arena[start:len(arena):len(arena)], true
		}
	}
	return from, false
}

// random returns the input of {{random(n)}}. It varies between messages and is the same on all replicas.
func (w *writer) random() uint32 {
	return uint32(((w.index.Last() + uint64(len(w.transforms.arena))) ^ uint64(w.entry.Time)) * 0x9e3779b97f4a7c15 >> 32)
}

// republish emits a newly stored message for republishing if the configuration selects it. previous is the sequence of the preceding
// message on its subject, or 0.
func (w *writer) republish(p *admit.Message, seq, previous uint64, time int64) {
	if w.transforms.skips(p.Subject, w.entry.Rules) {
		return
	}
	to, selected := w.transform(p.Subject, w.transforms.republish)
	if !selected {
		return
	}
	e := w.entry.Emit(effect.Republish)
	e.Seq, e.PrevSeq, e.Time, e.StoredSubject = seq, previous, time, w.consumers.Views.Intern(p.Subject)
	e.Subject, e.Header, e.Payload = to, p.Header, p.Payload
}
