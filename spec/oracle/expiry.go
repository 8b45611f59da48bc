package oracle

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/model/rules"
)

// lifeOf parses a TTL into whole seconds: 0 is no TTL, -1 never expires. It reports false for invalid text.
func lifeOf(text string) (seconds int64, valid bool) {
	if strings.EqualFold(text, "never") {
		return -1, true
	}
	if d, err := time.ParseDuration(text); err == nil {
		return int64(d.Seconds()), d >= time.Second
	}
	if text == "" || strings.Trim(text, "0") == "" {
		return 0, true
	}
	if n, err := strconv.ParseUint(text, 10, 63); err == nil {
		return int64(n), true
	}
	// Every stream refuses a publish with such text. A copy is stored all the same, and its TTL must not end early.
	return math.MaxInt64, false
}

// roundedLife is lifeOf, but rounds as the stream's version does.
func (s *Stream) roundedLife(text string) (seconds int64, valid bool) {
	seconds, valid = lifeOf(text)
	if d, _ := time.ParseDuration(text); valid && d%time.Second > 0 && s.Version.Has(rules.TTLsRoundUp) {
		seconds = int64(d/time.Second) + 1
	}
	return seconds, valid
}

// give sets the TTL of a message about to be stored. A TTL shorter than the stream's marker TTL is raised to it.
func (s *Stream) give(m *Message, fields map[string]string) {
	seconds, valid := s.roundedLife(fields["Nats-TTL"])
	marksDeletes := s.keepsTTL() || strings.HasPrefix(s.Config.Name, "KV_") && valid && s.Version.Has(rules.ExpiringDeletesMarked)
	m.expiringDelete = seconds != 0 && marksDeletes && fields["KV-Operation"] == "DEL"
	if !s.Config.AllowMsgTTL {
		if valid && seconds > 0 && s.Version.Has(rules.DormantTTLs) {
			m.Life = seconds // counts once the stream allows it
		}
		return
	}
	if least := int64(s.Config.SubjectDeleteMarkerTTL.Seconds()); seconds > 0 && seconds < least && s.Config.MaxMsgsPerSubject != 1 {
		seconds = least
		var lines []string
		for _, line := range strings.Split(strings.TrimSuffix(m.Header, "\r\n\r\n"), "\r\n") {
			if !strings.HasPrefix(line, "Nats-TTL:") {
				lines = append(lines, line)
			}
		}
		m.Header = strings.Join(append(lines, fmt.Sprintf("Nats-TTL: %d", least)), "\r\n") + "\r\n\r\n"
	}
	m.Life = seconds
}

// ends returns when the message's own TTL expires; never if it has none.
func (s *Stream) ends(m *Message) int64 {
	waits := s.frozen() || s.Config.Restoring() && s.Version.Has(rules.SealedStreamsKeepAll)
	if waits || !s.Config.AllowMsgTTL || m.Life <= 0 || m.Life > math.MaxInt64/int64(time.Second)-s.ageStart(m)/int64(time.Second)-1 {
		return math.MaxInt64
	}
	return s.ageStart(m) + m.Life*int64(time.Second)
}

// TTLsDue returns how many messages have reached the end of their own TTL.
func (s *Stream) TTLsDue(now int64) (due int) {
	for i := range s.Messages {
		if s.ends(&s.Messages[i]) <= now {
			due++
		}
	}
	return due
}

// holdsUp reports whether max_age spares the later messages as long as it spares this one.
func (s *Stream) holdsUp(m *Message, now int64) bool {
	bucket := strings.HasPrefix(s.Config.Name, "KV_") && s.Version.Has(rules.KeysAgeOnTime)
	return m.Life >= 0 && !s.spares(*m) && (s.ageStart(m) <= now || s.Config.MaxMsgsPerSubject > 1 && !bucket)
}

// expire removes the messages past max_age, then those past their TTL. The latter go in groups of 1024 sequences, the group with the
// earliest expiry first. Each of the two ends when it has used up the span, of which a group takes 16 after what its messages take.
func (s *Stream) expire(now int64, span uint64) {
	if age := int64(s.Config.MaxAge); age > 0 && !s.frozen() {
		old := func(m Message) bool { return s.ageStart(&m)+age <= now && m.Life >= 0 && !s.spares(m) }
		waitFrom := uint64(math.MaxUint64)
		if i := slices.IndexFunc(s.Messages, func(m Message) bool { return !old(m) && s.holdsUp(&m, now) }); i >= 0 {
			waitFrom = s.Messages[i].Seq
		}
		if s.AgedLimit > 0 {
			aged := slices.DeleteFunc(slices.Clone(s.Messages), func(m Message) bool { return !old(m) })
			if len(aged) > s.AgedLimit {
				waitFrom = min(waitFrom, aged[s.AgedLimit].Seq)
			}
		}
		s.end(now, span, func(m Message) bool { return old(m) && m.Seq < waitFrom })
	}
	for span > 0 {
		var first *Message
		for i := range s.Messages {
			if m := &s.Messages[i]; s.ends(m) <= now && (first == nil || s.ends(m) < s.ends(first)) {
				first = m
			}
		}
		if first == nil {
			return
		}
		group := first.Seq / 1024
		span = s.end(now, span, func(m Message) bool { return m.Seq/1024 == group && s.ends(&m) <= now })
		span -= min(span, 16)
	}
}

// end removes expired messages. With delete markers enabled, a marker replaces the last message of a subject, unless that was itself a
// marker or a key purge. Each newest message of a subject that is neither takes one of the span, and those behind its end stay. end
// returns the rest of the span.
func (s *Stream) end(now int64, span uint64, expired func(m Message) bool) uint64 {
	life := s.Config.SubjectDeleteMarkerTTL.Truncate(time.Second)
	upTo := uint64(0)
	for _, m := range s.Messages {
		if span == 0 || !expired(m) {
			continue
		}
		newer := func(other Message) bool { return other.Subject == m.Subject && other.Seq > m.Seq }
		if upTo = m.Seq; life > 0 && !s.Config.Sealed && !slices.ContainsFunc(s.Messages, newer) && !m.isMarker() {
			span--
		}
	}
	endedKeys := map[string]bool{} // in a bucket, the last message of a key takes the older ones along
	if strings.HasPrefix(s.Config.Name, "KV_") && s.Config.MaxMsgsPerSubject != 1 && s.Version.Has(rules.ExpiredKeysLoseHistory) {
		for _, m := range s.Messages {
			endedKeys[m.Subject] = strings.HasPrefix(m.Subject, "$KV.") && m.Seq <= upTo && expired(m)
		}
	}
	over := func(m Message) bool { return m.Seq <= upTo && expired(m) || endedKeys[m.Subject] && !s.spares(m) }
	var marked []Message
	for _, m := range s.Messages {
		lasting := func(other Message) bool { return other.Subject == m.Subject && (other.Seq > m.Seq || !over(other)) }
		if over(m) && life > 0 && !s.Config.Sealed && !slices.ContainsFunc(s.Messages, lasting) && !m.isMarker() {
			marked = append(marked, m)
		}
	}
	s.remove(func(m Message) bool {
		return over(m) && !slices.ContainsFunc(marked, func(other Message) bool { return other.Seq == m.Seq })
	})
	for _, m := range marked {
		if s.at(m.Seq) == nil {
			continue // removed by a limit
		}
		s.noteOrigin(s.next(), s.capturedFrom[s.next()-1])
		s.keepMember(now, Message{
			Seq: s.next(), Time: now, Subject: m.Subject,
			Header: fmt.Sprintf("NATS/1.0\r\nNats-Marker-Reason: MaxAge\r\nNats-TTL: %v\r\nNats-Rollup: sub\r\n\r\n", life),
		}, "")
	}
	return span
}

// marksDeletion reports whether a header is that of a marker or a key purge. Unlike with other fields, every occurrence counts.
func marksDeletion(header string) bool {
	return slices.ContainsFunc(strings.Split(header, "\r\n")[1:], func(line string) bool {
		fields := parseFields("NATS/1.0\r\n" + line)
		return fields["Nats-Marker-Reason"] != "" || fields["KV-Operation"] == "PURGE"
	})
}
