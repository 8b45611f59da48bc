package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
)

// Draft is a batch message that has not been stored yet.
type Draft struct{ Subject, Header, Payload string }

// PublishBatch stores all messages of an atomic batch, or refuses it and changes nothing. The PubAck has the last sequence.
func (s *Stream) PublishBatch(now int64, drafts []Draft) (PubAck, *jsapi.Error) {
	inputs, drafts, err := s.takeInputs(drafts...)
	if err != nil {
		return PubAck{}, err
	}
	if original, err := s.repeatedWrite(inputs); original != 0 || err != nil {
		return PubAck{Seq: original, Duplicate: original != 0}, err
	}

	last, err := s.storeBatch(now, drafts)
	if err == nil {
		s.rememberInputs(inputs, last)
	}
	return PubAck{Seq: last}, err
}

// storeBatch returns the last sequence. Every message is judged as if those before it in the batch were stored; what can not be judged so is
// refused.
func (s *Stream) storeBatch(now int64, drafts []Draft) (uint64, *jsapi.Error) {
	if s.Config.Sealed {
		return 0, jsapi.CodeStreamSealed.Err()
	}
	if !s.Config.AllowAtomic {
		return 0, jsapi.CodeAtomicPublishDisabled.Err()
	}
	var before []Message
	for _, d := range drafts {
		header, fields := s.receive(d.Header)
		m := Message{Seq: s.next() + uint64(len(before)), Time: now, Subject: s.rename(d.Subject), Header: header, Payload: d.Payload}
		s.inherit(&m, fields)
		if fields["Nats-Expected-Last-Msg-Id"] != "" {
			return 0, jsapi.CodeAtomicPublishUnsupportedHeaderBatch.With("Nats-Expected-Last-Msg-Id")
		}
		if err := s.checkMember(now, &m, fields, before); err != nil {
			return 0, err
		}
		before = append(before, m)
	}
	for i, m := range before {
		s.keepMember(now, m, drafts[i].Payload)
	}
	return s.Last, nil
}

// keepMember stores a message of a batch. sent is the payload with which it has arrived.
func (s *Stream) keepMember(now int64, m Message, sent string) {
	fields := parseFields(m.Header)
	s.remember(now, Identity{ID: fields["Nats-Msg-Id"], Payload: sent}, m.Seq)
	s.keep(m, fields)
}

// checkMemberForm makes the checks that do not depend on what the stream or the batch holds.
func (s *Stream) checkMemberForm(m Message, fields map[string]string) *jsapi.Error {
	sizeless := *s.Config
	sizeless.MaxMsgSize = -1 // was checked when the message came
	form := Stream{Config: &sizeless, Version: s.Version}
	delete(fields, "Nats-Batch-Id")
	if err := form.checkForm(m, fields); err != nil {
		return err
	}
	if _, valid := lifeOf(fields["Nats-TTL"]); !valid {
		if s.Config.AllowMsgTTL {
			return jsapi.CodeMessageTTLInvalid.Err()
		}
		return jsapi.CodeMessageTTLDisabled.Err()
	}
	return nil
}

// checkMember validates a batch message given the messages that precede it.
func (s *Stream) checkMember(now int64, m *Message, fields map[string]string, before []Message) *jsapi.Error {
	if err := s.checkMemberForm(*m, fields); err != nil {
		return err
	}
	written := 0 // messages of the subject in the batch
	for _, b := range before {
		if id := fields["Nats-Msg-Id"]; id != "" && s.Config.DuplicateWindow > 0 && parseFields(b.Header)["Nats-Msg-Id"] == id {
			return jsapi.CodeAtomicPublishContainsDuplicateMessage.Err()
		}
		if b.Subject == m.Subject {
			written++
		}
	}
	if s.original(now, Identity{ID: fields["Nats-Msg-Id"], Payload: m.Payload}) != 0 {
		return jsapi.CodeAtomicPublishContainsDuplicateMessage.Err()
	}
	if fields["Nats-Stream-Source"] != "" {
		return jsapi.CodeMessageSourceHdrNotAllowed.Err()
	}
	if err := s.count(m, fields, append(append([]Message(nil), s.Messages...), before...)); err != nil {
		return err
	}
	if expected := fields["Nats-Expected-Last-Sequence"]; expected != "" {
		last := s.Last
		if len(before) > 0 {
			last = m.Seq - 1
		}
		if expected != fmt.Sprint(last) {
			return jsapi.CodeStreamWrongLastSequence.With(fmt.Sprint(last))
		}
		if len(before) > 0 {
			return jsapi.CodeStreamWrongLastSequenceConstant.Err()
		}
		delete(fields, "Nats-Expected-Last-Sequence")
	}
	if fields["Nats-Expected-Last-Subject-Sequence"] != "" {
		subject := fields["Nats-Expected-Last-Subject-Sequence-Subject"]
		for _, b := range before {
			if b.Subject == subject || subject == "" && b.Subject == m.Subject {
				return jsapi.CodeStreamWrongLastSequenceConstant.Err()
			}
		}
	}
	if err := s.checkExpected(*m, fields); err != nil {
		return err
	}
	if err := s.checkScheduling(now, m, fields, append(append([]Message(nil), s.Messages...), before...)); err != nil {
		return err
	}
	switch rollup := strings.ToLower(fields["Nats-Rollup"]); {
	case rollup == "":
	case !s.Config.AllowRollup || s.Config.DenyPurge:
		return jsapi.CodeStreamRollupFailed.With("rollup not permitted")
	case rollup == "sub" && written > 0, rollup == "all" && len(before) > 0:
		return jsapi.CodeStreamRollupFailed.With("batch rollup " + rollup + " invalid")
	case rollup != "sub" && rollup != "all":
		return jsapi.CodeStreamRollupFailed.With("rollup value invalid: " + strconv.Quote(rollup))
	}
	return cmp.Or(s.checkScheduleRoom(*m, before), s.checkMemberLimits(*m, fields, before))
}

// checkMemberLimits refuses a message that would not fit after the preceding ones.
func (s *Stream) checkMemberLimits(m Message, fields map[string]string, before []Message) *jsapi.Error {
	if s.Config.Discard != jsapi.DiscardNew {
		return nil
	}
	var taken need
	for i, earlier := range before {
		n := s.memberNeed(earlier, before[:i])
		taken.msgs += n.msgs
		taken.bytes += n.bytes
	}
	if err := s.checkRoom(taken, s.memberNeed(m, before)); err != nil {
		return err
	}

	same := 1
	for _, each := range slices.Concat(s.Messages, before) {
		if each.Subject == m.Subject {
			same++
		}
	}
	if s.Config.DiscardNewPerSubject && same > int(s.Config.MaxMsgsPerSubject) && fields["Nats-Rollup"] == "" {
		return jsapi.CodeStreamStoreFailed.With("maximum messages per subject exceeded")
	}
	return nil
}

// memberNeed returns the room that a batch message needs. What it removes counts only if no earlier one has written or rolled up its subject.
func (s *Stream) memberNeed(m Message, before []Message) need {
	touched := slices.ContainsFunc(before, func(earlier Message) bool {
		return earlier.Subject == m.Subject || strings.EqualFold(parseFields(earlier.Header)["Nats-Rollup"], "all")
	})
	if touched || !s.Version.Has(rules.LimitsCountGrowth) {
		return need{msgs: 1, bytes: int64(s.size(m))}
	}
	return s.needOf(m, parseFields(m.Header))
}
