package oracle

import (
	"weir/model/jsapi"
	"weir/model/rules"
)

// SkipSequences lets no new message have a sequence below floor, and changes nothing else. It reports false if it is refused.
func (s *Stream) SkipSequences(floor uint64) bool {
	if !s.Version.Has(rules.RestoresSkipSequences) || floor > 1<<62 {
		return false
	}
	s.Floor = floor
	return true
}

// next returns the sequence of the next new message.
func (s *Stream) next() uint64 { return max(s.Last+1, s.Floor) }

// Restore stores the next message of an archive in a stream that is being restored, with its original sequence and timestamp. after is the
// sequence that the stream must have reached. An empty subject means that the archive has no message up to the sequence of m. A message that
// the stream has already is ignored.
//
// The oracle knows a restore only as far as its messages go. It does not rebuild the duplicate window or the positions of sources.
func (s *Stream) Restore(after uint64, m Message) *jsapi.Error {
	switch {
	case m.Seq == 0: // the stream has never had a message
		s.First = max(s.First, 1)
	case m.Seq <= s.Last:
	case after != s.Last:
		return jsapi.CodeStreamSequenceNotMatch.Err()
	case m.Subject == "":
		s.stamp(&m)
		s.Last, s.LastTime = m.Seq, m.Time
		if len(s.Messages) == 0 {
			s.First = s.Last + 1
		}
	default:
		// What the message has removed in the original stream is not in the archive. All that is in the archive must stay.
		fields := parseFields(m.Header)
		delete(fields, "Nats-Rollup")
		delete(fields, "Nats-Schedule-Next")
		s.keep(m, fields)
	}
	return nil
}
