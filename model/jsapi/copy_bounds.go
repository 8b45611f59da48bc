package jsapi

import "weir/model/subject"

// Bounds on the parts of a stream's configuration that cost time for every message. nats-server has none.
const (
	// SourcesMax bounds the sources of a stream, TransformsMax the subject transforms of one mirror or source.
	SourcesMax    = 1024
	TransformsMax = 1024
	// CopySubjectBytesMax bounds each subject in a transform, in republish, and in the filter and external prefixes of a mirror or source.
	CopySubjectBytesMax = 1024
	// SourceNameBytesMax bounds the index name of a source, which lists its transforms. The name is in the header of each message from
	// the source, and in the checkpoint even after the source is removed.
	SourceNameBytesMax = 64 << 10
	// prefixChecksMax bounds the bytes of comparing the deliver prefix of each external source with each subject of the stream.
	prefixChecksMax = 1 << 20
)

// checkCopyBounds enforces these bounds. It runs before the checks whose cost depends on them.
func (c *StreamConfig) checkCopyBounds(*Limits, bool) *Error {
	if len(c.Sources) > SourcesMax {
		return invalidStream("a stream can have at most %d sources", SourcesMax)
	}
	var subjects []string
	if t := c.SubjectTransform; t != nil {
		subjects = append(subjects, t.Source, t.Destination)
	}
	if r := c.Republish; r != nil {
		subjects = append(subjects, r.Source, r.Destination)
	}
	ownBytes, compared := 0, 0
	for _, own := range c.Subjects {
		ownBytes += len(own)
	}
	for _, s := range c.Copied() {
		switch {
		case s == nil:
			continue
		case len(s.SubjectTransforms) > TransformsMax:
			return invalidStream("a mirror or source can have at most %d subject transforms", TransformsMax)
		case s.External != nil && s.FilterSubject != "" && !subject.Valid(s.FilterSubject):
			// The filter becomes a part of the subject of a request.
			return invalidStream("filter subject %q of an external stream is not valid", s.FilterSubject)
		case s.External != nil:
			subjects = append(subjects, s.External.APIPrefix, s.External.DeliverPrefix, s.Name)
			if prefix := s.External.DeliverPrefix; prefix != "" {
				compared += ownBytes + len(c.Subjects)*len(prefix)
			}
			if s.Consumer != nil {
				subjects = append(subjects, s.Consumer.Name, s.Consumer.DeliverSubject)
			}
		}
		subjects = append(subjects, s.FilterSubject)
		for _, t := range s.SubjectTransforms {
			subjects = append(subjects, t.Source, t.Destination)
		}
	}
	if compared > prefixChecksMax {
		return invalidStream("too many subjects to compare with the deliver prefixes of the external sources")
	}
	for _, text := range subjects {
		if len(text) > CopySubjectBytesMax || subject.TokenCount(text) > subject.TokensMax {
			return invalidStream("subject %.40q... has more than %d bytes or %d tokens", text, CopySubjectBytesMax, subject.TokensMax)
		}
	}
	return nil
}
