package oracle

import (
	"slices"

	"weir/model/jsapi"
)

// RetryDeadLetter replaces the message with a sequence and a timestamp by a retry, or changes nothing. A retry removes no other message, is
// not renamed, and is left out if the duplicate window shows that a client has published it.
func (s *Stream) RetryDeadLetter(now int64, seq uint64, time int64, d Draft) *jsapi.Error {
	if letter := s.at(seq); letter == nil || letter.Time != time {
		return jsapi.CodeNoMessageFound.Err()
	}
	fields := parseFields(d.Header)
	identity := Identity{ID: fields["Nats-Msg-Id"], Payload: d.Payload}
	if s.Config.Sealed || s.Config.DenyDelete || s.original(now, identity) != 0 {
		return s.Delete(seq)
	}

	m := Message{Seq: s.next(), Time: now, Subject: d.Subject, Header: d.Header, Payload: d.Payload}
	bytes, onSubject := s.size(m), int64(1)
	for _, other := range s.Messages {
		if other.Seq == seq {
			continue
		}
		bytes += s.size(other)
		if other.Subject == m.Subject {
			onSubject++
		}
	}

	switch c := s.Config; {
	case c.AllowMsgCounter:
		return jsapi.CodeMessageIncrMissing.Err()
	case c.MaxMsgSize >= 0 && len(m.Header)+len(m.Payload) > int(c.MaxMsgSize):
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	case c.Retention == jsapi.InterestRetention && !s.wanted(m):
		return jsapi.CodeStreamStoreFailed.With("no consumer selects its original subject")
	case slices.ContainsFunc(s.Messages, func(other Message) bool { return other.Scheduled && other.Subject == m.Subject }):
		return jsapi.CodeStreamStoreFailed.With("its subject has a schedule, which the retry would replace")
	case c.MaxMsgsPerSubject > 0 && onSubject > c.MaxMsgsPerSubject:
		return jsapi.CodeStreamStoreFailed.With("its subject has reached max_msgs_per_subject")
	case c.MaxBytes > 0 && bytes > uint64(c.MaxBytes):
		return jsapi.CodeStreamStoreFailed.With("the stream is too close to max_bytes")
	}

	if err := s.Delete(seq); err != nil {
		return err
	}
	s.remember(now, identity, m.Seq)
	s.keep(m, fields)
	return nil
}
