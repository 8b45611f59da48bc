package oracle

import (
	"fmt"
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
)

// Republished is a message that a stream publishes again.
type Republished struct {
	// Seq is its sequence, Before that of the message before it with the same subject, 0 for none.
	Seq, Before uint64
	// To is where it is published.
	To string
}

// transformed applies the first transform that matches the subject. It supports only $1 and $2; the other functions are tested against the
// reference server.
func transformed(subject string, transforms ...jsapi.SubjectTransform) (string, bool) {
	for _, t := range transforms {
		if t.Destination == "" || strings.ContainsAny(subject, "*>") || !matches(subject, t.Source) {
			continue
		}
		tokens := split(subject)
		wildcards := strings.Count(t.Source, "*")
		to := split(t.Destination)
		for i, want := range split(t.Source) {
			if want == "*" {
				for j := range to {
					if to[j] == fmt.Sprintf("$%d", wildcards-strings.Count(strings.Join(split(t.Source)[i:], "."), "*")+1) {
						to[j] = tokens[i]
					}
				}
			}
			if want == ">" {
				to = append(to[:len(to)-1], tokens[i:]...)
			}
		}
		return strings.Join(to, "."), true
	}
	return subject, false
}

// keepsName says whether a subject is neither renamed nor republished: a hidden pattern matches it, and none of the stream's subjects does.
func (s *Stream) keepsName(subject string) bool {
	matchesOne := func(patterns []string) bool { return len(patterns) > 0 && matchesAny(subject, patterns) }
	return s.Version.Has(rules.StreamsHideSubjects) && matchesOne(s.Config.Hidden()) && !matchesOne(s.Config.Subjects)
}

// rename applies the transform of the stream itself.
func (s *Stream) rename(subject string) string {
	if t := s.Config.SubjectTransform; t != nil && !s.keepsName(subject) {
		subject, _ = transformed(subject, *t)
	}
	return subject
}

// republish notes that a message which is about to be stored is published again.
func (s *Stream) republish(m Message) {
	if s.Config.Republish == nil || s.keepsName(m.Subject) {
		return
	}
	r := s.Config.Republish
	to, selected := transformed(m.Subject, jsapi.SubjectTransform{Source: r.Source, Destination: r.Destination})
	if !selected {
		return
	}
	again := Republished{Seq: m.Seq, To: to}
	for _, old := range s.Messages {
		if old.Subject == m.Subject {
			again.Before = old.Seq
		}
	}
	s.Republished = append(s.Republished, again)
}
