package msgtrace

import (
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
)

// Stream describes a stream that captures the traced message.
type Stream struct {
	// Config is the stream's configuration.
	Config *jsapi.StreamConfig
	// Filters holds the subject filters of all consumers, with ">" for an unfiltered one. Local reports whether they are known,
	// which requires a replica on this server.
	Filters []string
	Local   bool
	// Unavailable reports that no server can store the message now.
	Unavailable bool
}

// JetStream records that a stream captured the message. It reports the rejections that follow from the stream's configuration. Those
// that depend on its contents are decided later, in log order, and appear in the publish acknowledgement only.
func (t *Trace) JetStream(s Stream, to, hdr, payload []byte) {
	c := s.Config
	e := event{Type: "js", Stream: c.Name}
	switch expected := header.Get(hdr, header.ExpectedStream); {
	case s.Unavailable:
		e.Error = "stream has no leader"
	case c.Sealed:
		e.Error = jsapi.CodeStreamSealed.Err().Description
	case len(expected) > 0 && string(expected) != c.Name:
		e.Error = jsapi.CodeStreamNotMatch.Err().Description
	case c.MaxMsgSize >= 0 && len(hdr)+len(payload) > int(c.MaxMsgSize):
		e.Error = jsapi.CodeStreamMessageExceedsMaximum.Err().Description
	default:
		e.Stored = transformed(c, to)
		wants := func(filter string) bool { return subject.Matches(e.Stored, filter) }
		e.NoInterest = c.Retention == jsapi.InterestRetention && s.Local && !slices.ContainsFunc(s.Filters, wants)
	}
	t.add(e)
}

// transformed returns the subject under which a stream stores a message.
func transformed(c *jsapi.StreamConfig, to []byte) string {
	if t := c.SubjectTransform; t != nil {
		if mapping, err := subject.NewMapping(t.Source, t.Destination); err == nil && mapping != nil {
			if stored, ok := mapping.Append(nil, to, 0); ok {
				return string(stored)
			}
		}
	}
	return string(to)
}
