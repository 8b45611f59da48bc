package jsapi

import (
	"cmp"
	"strings"

	"weir/model/subject"
)

// transformCodes are the errors about the subject transforms of a mirror or a source.
type transformCodes struct{ source, destination, overlap Code }

// checkTransforms validates the subject transforms of a mirror or source. overlaps reports whether a filter conflicts with the others.
func (s *StreamSource) checkTransforms(codes transformCodes, overlaps func(all *subject.Patterns, source string) bool) *Error {
	for _, t := range s.SubjectTransforms {
		if t.Source != "" && !subject.Valid(t.Source) {
			return codes.source.With("invalid subject " + t.Source)
		}
		if _, err := subject.NewMapping(t.Source, t.Destination); err != nil {
			return codes.destination.With(err.Error())
		}
		// A function may have any arguments, but the destination becomes a part of the Nats-Stream-Source header.
		if strings.ContainsAny(t.Destination, "\r\n") {
			return codes.destination.With("invalid mapping destination: invalid transform")
		}
	}
	if len(s.SubjectTransforms) < 2 {
		return nil
	}
	return newListCheck(s.Filters(), func(l *ListCheck, filter string, _ []string) *Error {
		if overlaps(&l.all, filter) || l.tooCostly() {
			return codes.overlap.Err()
		}
		return nil
	}).result()
}

// Filters returns the patterns that select the messages to copy, or nil for all messages.
func (s *StreamSource) Filters() []string {
	if s.FilterSubject != "" {
		return []string{s.FilterSubject}
	}
	var filters []string
	for _, t := range s.SubjectTransforms {
		if t.Source == "" {
			t.Source = ">"
		}
		filters = append(filters, t.Source)
	}
	return filters
}

// IndexName returns the key of a source among those of its stream: the origin, the filters and the transforms, separated by spaces as in
// the Nats-Stream-Source header.
func (s *StreamSource) IndexName() string {
	from, to := []string{cmp.Or(s.FilterSubject, ">")}, []string{">"}
	if len(s.SubjectTransforms) > 0 {
		from, to = nil, nil
	}
	for _, t := range s.SubjectTransforms {
		from, to = append(from, cmp.Or(t.Source, ">")), append(to, cmp.Or(t.Destination, ">"))
	}
	name := s.Name
	if s.External != nil {
		name += ":" + shortHash(s.External.APIPrefix)
	}
	if s.Consumer != nil {
		name += ":C=" + shortHash(s.Consumer.Name)
	}
	return name + " " + strings.Join(from, "\f") + " " + strings.Join(to, "\f")
}

// SplitIndexName returns the first part of an index name, which is the name of the origin for a local source without a consumer, and the
// valid ones among its filters.
func SplitIndexName(name string) (origin string, filters []string) {
	origin, rest, _ := strings.Cut(name, " ")
	list, _, _ := strings.Cut(rest, " ")
	for filter := range strings.SplitSeq(list, "\f") {
		if ValidPattern(filter) {
			filters = append(filters, filter)
		}
	}
	return origin, filters
}

// IndexNameHasConsumer reports whether an index name is that of a source which names a consumer.
func IndexNameHasConsumer(name string) bool {
	origin, _, _ := strings.Cut(name, " ")
	return strings.Contains(origin, ":C=")
}

func coversAny(all *subject.Patterns, filter string) bool { return all.Covers(filter, true) }

func overlapsAny(all *subject.Patterns, filter string) bool { return all.Overlaps(filter, true) }

func (c *StreamConfig) checkSubjectTransform(*Limits, bool) *Error {
	t := c.SubjectTransform
	if t == nil {
		return nil
	}
	if t.Source != "" && !subject.Valid(t.Source) {
		return CodeStreamTransformInvalidSource.With("invalid subject " + t.Source)
	}
	if _, err := subject.NewMapping(t.Source, t.Destination); err != nil {
		return CodeStreamTransformInvalidDestination.With(err.Error())
	}
	return nil
}

// normalizeRepublish validates republishing. The destination must not overlap the stream's subjects, which would form a loop.
func (c *StreamConfig) normalizeRepublish(_ *Limits, pedantic bool) *Error {
	r := c.Republish
	if r == nil {
		return nil
	}
	if r.Source == "" {
		if pedantic {
			return pedanticError("republish source can not be empty")
		}
		r.Source = ">"
	}
	t := c.SubjectTransform
	if r.Source == ">" && r.Destination == ">" && t != nil && len(c.Subjects) == 1 && t.Source == c.Subjects[0] {
		if pedantic {
			return pedanticError("implicit republish based on subject transform")
		}
		r.Source, r.Destination = t.Destination, t.Destination
	}
	for _, name := range c.Subjects {
		if subject.Overlaps(r.Destination, name) {
			return invalidStream("stream configuration for republish destination forms a cycle")
		}
	}
	if _, err := subject.NewMapping(r.Source, r.Destination); err != nil {
		return invalidStream("stream configuration for republish with transform from '%s' to '%s' not valid", r.Source, r.Destination)
	}
	return nil
}
