package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
)

// PubAck is the answer to a publish that was not refused.
type PubAck struct {
	Seq       uint64
	Duplicate bool
	// Total is the new total of a counter, "" for other messages.
	Total string
}

// publish is Publish for a message without the marks of servers. sent is its payload as it has arrived.
func (s *Stream) publish(now int64, subject, header, payload, sent string, from input) (PubAck, *jsapi.Error) {
	header, fields := s.receive(header)
	subject = s.rename(subject)
	if fields["Weir-Chunks-Sent"] != "" && s.Version.Has(rules.MetadataNeedsChunks) {
		header = withoutField(header, "Weir-Chunks-Sent")
	}
	m := Message{Seq: s.next(), Time: now, Subject: subject, Header: header, Payload: payload}
	s.inherit(&m, fields)
	if err := s.checkForm(m, fields); err != nil {
		return PubAck{}, err
	}
	identity := Identity{ID: fields["Nats-Msg-Id"], Payload: sent, Copied: from.copied}
	first := PubAck{Seq: s.original(now, identity), Duplicate: true}
	isDuplicate := first.Seq != 0
	if isDuplicate && s.Config.Replicas > 1 { // expectations are compared last
		return first, nil
	}
	if s.Config.AllowMsgCounter && s.Config.Replicas > 1 && fields["Nats-Incr"] == "" {
		return PubAck{}, jsapi.CodeMessageIncrMissing.Err()
	}
	if err := s.checkExpected(m, fields); err != nil {
		return PubAck{}, err
	}
	if err := s.checkScheduling(now, &m, fields, s.Messages); err != nil {
		return PubAck{}, err
	}
	if fields["Nats-Stream-Source"] != "" {
		return PubAck{}, jsapi.CodeMessageSourceHdrNotAllowed.Err()
	}
	if isDuplicate {
		return first, nil
	}
	if err := s.checkStore(m, fields); err != nil {
		return PubAck{}, err
	}
	if err := s.count(&m, fields, s.Messages); err != nil {
		return PubAck{}, err
	}
	s.remember(now, identity, m.Seq)
	s.noteOrigin(m.Seq, from.origin)
	s.keep(m, fields)
	ack := PubAck{Seq: m.Seq}
	if s.Config.AllowMsgCounter {
		sum, _ := total(m.Payload)
		ack.Total = sum.String()
	}
	return ack, nil
}

// keep stores a message that passed every check.
func (s *Stream) keep(m Message, fields map[string]string) {
	defer s.releaseEnded(s.sparedSeqs())
	s.purgeBeforeChunk(m)
	s.stamp(&m)
	s.give(&m, fields)
	s.Last, s.LastTime, s.lastID = m.Seq, m.Time, fields["Nats-Msg-Id"]
	s.shownID = s.lastID
	if s.Config.Retention != jsapi.InterestRetention || s.wanted(m) || fields["Nats-Schedule"] != "" && s.sparesSchedules() {
		s.republish(m)
		s.schedule(&m, fields)
		s.noteUpload(m)
		s.Messages = append(s.Messages, m)
		s.purgeReplaced(m)
	} else if fields["Nats-Scheduler"] == "" && len(s.sparedSeqs()) > 0 {
		s.schedule(&m, nil) // it cancels the schedule on its subject all the same
	}
	switch len(s.Messages) {
	case 0:
		s.First = s.Last + 1
	case 1:
		s.First = s.Messages[0].Seq
	}
	if s.at(m.Seq) != nil || !s.sparesSchedules() {
		s.enforceLimits()
	}
	switch strings.ToLower(fields["Nats-Rollup"]) {
	case "sub":
		s.remove(func(old Message) bool { return matches(old.Subject, m.Subject) && old.Seq < m.Seq })
	case "all":
		s.removeBelow(m.Seq)
		s.purgedToFirst() // limits may have removed all that came before
	}
	if fields["Nats-Schedule-Next"] == "purge" && fields["Nats-Scheduler"] != "" && s.Config.AllowRollup && !s.Config.DenyPurge {
		s.purgeSchedule(fields["Nats-Scheduler"])
	}
	if s.Version.Has(rules.CopiedSchedulesEnd) {
		s.noteNextDue(fields)
	}
}

// checkForm makes the checks that do not depend on what the stream holds.
func (s *Stream) checkForm(m Message, fields map[string]string) *jsapi.Error {
	switch {
	case s.Config.Storage == jsapi.FileStorage && s.size(m) > 32<<20:
		return jsapi.CodeStreamStoreFailed.With("message too large")
	case s.Config.Sealed:
		return jsapi.CodeStreamSealed.Err()
	case s.Config.MaxMsgSize >= 0 && len(m.Header)+len(m.Payload) > int(s.Config.MaxMsgSize):
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	case len(m.Header) > 65535:
		return jsapi.CodeStreamHeaderExceedsMaximum.Err()
	case fields["Nats-Batch-Id"] != "" && s.Config.AllowAtomic:
		return jsapi.CodeAtomicPublishMissingSeq.Err()
	case fields["Nats-Batch-Id"] != "":
		return jsapi.CodeAtomicPublishDisabled.Err()
	}
	if err := s.checkIncrement(m, fields); err != nil {
		return err
	}
	if stream := fields["Nats-Expected-Stream"]; stream != "" && stream != s.Config.Name {
		return jsapi.CodeStreamNotMatch.Err()
	}
	if life, valid := lifeOf(fields["Nats-TTL"]); valid && life != 0 && !s.Config.AllowMsgTTL {
		return jsapi.CodeMessageTTLDisabled.Err()
	}
	return s.checkLease(m, fields)
}

// checkExpected compares sequences with the expectations of the publisher.
func (s *Stream) checkExpected(m Message, fields map[string]string) *jsapi.Error {
	expected, filter := fields["Nats-Expected-Last-Subject-Sequence"], fields["Nats-Expected-Last-Subject-Sequence-Subject"]
	if expected == "" && filter != "" {
		return jsapi.CodeStreamExpectedLastSeqPerSubjectInvalid.Err()
	}
	if expected != "" {
		last := uint64(0)
		for _, old := range s.Messages {
			if matches(old.Subject, cmp.Or(filter, m.Subject)) {
				last = old.Seq
			}
		}
		if expected != fmt.Sprint(last) {
			return jsapi.CodeStreamWrongLastSequence.With(fmt.Sprint(last))
		}
	}
	if expected := fields["Nats-Expected-Last-Sequence"]; expected != "" && expected != fmt.Sprint(s.Last) {
		return jsapi.CodeStreamWrongLastSequence.With(fmt.Sprint(s.Last))
	}
	return nil
}

// checkStore makes the checks of a message that is no duplicate: last message id, rollup, and the room that there is.
func (s *Stream) checkStore(m Message, fields map[string]string) *jsapi.Error {
	if want := fields["Nats-Expected-Last-Msg-Id"]; want != "" && want != s.lastID {
		return s.wrongLastID(fields)
	}
	if rollup := strings.ToLower(fields["Nats-Rollup"]); rollup != "" {
		if !s.Config.AllowRollup || s.Config.DenyPurge {
			return jsapi.CodeStreamRollupFailed.With("rollup not permitted")
		}
		if rollup != "sub" && rollup != "all" {
			return jsapi.CodeStreamRollupFailed.With(fmt.Sprintf("rollup value invalid: %q", rollup))
		}
	}
	if s.Config.AllowMsgCounter && fields["Nats-Incr"] == "" {
		return jsapi.CodeMessageIncrMissing.Err()
	}
	if _, valid := lifeOf(fields["Nats-TTL"]); !valid {
		return jsapi.CodeMessageTTLInvalid.Err()
	}
	return cmp.Or(s.checkLimits(m, fields), s.checkScheduleRoom(m, nil), s.checkChunks(m, fields), s.checkVersion(m))
}

// checkLimits refuses what a stream that discards new messages has no room for.
func (s *Stream) checkLimits(m Message, fields map[string]string) *jsapi.Error {
	unwanted := s.Config.Retention == jsapi.InterestRetention && !s.wanted(m)
	if s.Config.Discard != jsapi.DiscardNew || unwanted {
		return nil
	}
	var same []Message
	for _, old := range s.Messages {
		if old.Subject == m.Subject {
			same = append(same, old)
		}
	}
	// The oldest message of a full subject makes room for the new one.
	replaces := s.Config.MaxMsgsPerSubject > 0 && len(same) >= int(s.Config.MaxMsgsPerSubject)
	if replaces && s.Config.DiscardNewPerSubject && fields["Nats-Rollup"] == "" {
		return jsapi.CodeStreamStoreFailed.With("maximum messages per subject exceeded")
	}
	if s.Version.Has(rules.LimitsCountGrowth) {
		return s.checkRoom(need{}, s.needOf(m, fields))
	}
	if s.Config.MaxMsgs > 0 && len(s.Messages) >= int(s.Config.MaxMsgs) && !replaces {
		return jsapi.CodeStreamStoreFailed.With("maximum messages exceeded")
	}
	if s.Config.MaxBytes > 0 && s.Bytes()+s.size(m) > uint64(s.Config.MaxBytes) {
		if !replaces || s.size(same[0]) < s.size(m) {
			return jsapi.CodeStreamStoreFailed.With("maximum bytes exceeded")
		}
	}
	return nil
}

// parseFields reads a header block line by line. The first field of a name counts.
func parseFields(header string) map[string]string {
	fields := map[string]string{}
	lines := strings.Split(header, "\r\n")
	for _, line := range lines[1:] {
		name, value, ok := strings.Cut(line, ":")
		if _, known := fields[name]; ok && !known {
			fields[name] = strings.TrimLeft(value, " ")
		}
	}
	return fields
}

// receive returns what a stream keeps of a header block, and all of its fields. It keeps no status, and no field about the sender.
func (s *Stream) receive(header string) (stored string, fields map[string]string) {
	header = withoutStatus(header)
	stored = withoutField(header, "Nats-Request-Info")
	if s.Version.Has(rules.LastIDHidden) {
		stored = withoutField(stored, "Weir-Hide-Last-Msg-Id")
	}
	return stored, parseFields(header)
}

// wrongLastID returns the error for a wrong expected ID. Importers and marked publishers are not told the right one.
func (s *Stream) wrongLastID(fields map[string]string) *jsapi.Error {
	_, imported := fields["Nats-Request-Info"]
	_, marked := fields["Weir-Hide-Last-Msg-Id"]
	if (imported || marked) && s.Version.Has(rules.LastIDHidden) {
		return jsapi.CodeStreamWrongLastMsgID.With("")
	}
	return jsapi.CodeStreamWrongLastMsgID.With(s.shownID)
}

// withoutField removes all fields of a name. A block that has no others becomes empty.
func withoutField(header, name string) string {
	lines := strings.Split(header, "\r\n")
	kept := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.HasPrefix(line, name+":") })
	if len(kept) == len(lines) {
		return header
	}
	if header = strings.Join(kept, "\r\n"); header == "NATS/1.0\r\n\r\n" {
		return ""
	}
	return header
}

// withoutStatus strips the status from the first line. A block that had a status and no fields becomes empty.
func withoutStatus(header string) string {
	first, rest, ok := strings.Cut(header, "\r\n")
	if !ok || first == "NATS/1.0" || !strings.HasPrefix(first, "NATS/1.0") {
		return header
	}
	if rest == "\r\n" {
		return ""
	}
	return "NATS/1.0\r\n" + rest
}
