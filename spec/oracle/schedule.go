package oracle

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/model/rules"
)

// zones are the time zones that the oracle knows. None of them changes its clocks.
var zones = map[string]*time.Location{"": time.UTC, "UTC": time.UTC, "Asia/Tokyo": time.FixedZone("", 9*60*60)}

// cronSeconds is how far ahead the oracle looks for the next time of a cron expression.
const cronSeconds = 100

// nextTime returns when a schedule is due after a time, and not before now. It knows "@at", "@every", and cron expressions of "*"
// whose field for seconds may be a number or have a step. It reports false for all others.
func nextTime(pattern, zone string, after, now int64) (next time.Time, ok bool) {
	kind, text, _ := strings.Cut(pattern, " ")
	second := func(nanos int64) time.Time { return time.Unix(0, nanos).UTC().Round(time.Second) }
	switch kind {
	case "@at":
		at, err := time.Parse(time.RFC3339, text)
		return at, err == nil && zone == ""
	case "@every":
		every, err := time.ParseDuration(text)
		next = second(after).Add(every)
		if next.UnixNano() < now {
			next = second(now).Add(every)
		}
		return next, err == nil && every >= time.Second && zone == ""
	}
	if text != "* * * * *" || zones[zone] == nil {
		return next, false
	}
	in := func(nanos int64) (time.Time, bool) {
		for at, n := time.Unix(0, nanos).Truncate(time.Second), 0; n < cronSeconds; n++ {
			at = at.Add(time.Second)
			step, stepped := strings.CutPrefix(kind, "*/")
			every, err := strconv.Atoi(step)
			if kind == "*" || stepped && err == nil && at.Second()%every == 0 || kind == strconv.Itoa(at.Second()) {
				return at.In(zones[zone]), true
			}
		}
		return next, false
	}
	next, ok = in(after)
	if ok && next.UnixNano() < now {
		next, ok = in(second(now).UnixNano())
	}
	return next, ok
}

// checkScheduling checks the fields about schedules. before are the messages before this one. A schedule gets a rollup.
func (s *Stream) checkScheduling(now int64, m *Message, fields map[string]string, before []Message) *jsapi.Error {
	pattern, zone := fields["Nats-Schedule"], fields["Nats-Schedule-Time-Zone"]
	_, zoned := fields["Nats-Schedule-Time-Zone"]
	if pattern != "" || zoned {
		_, timed := nextTime(pattern, zone, now, now)
		switch {
		case !s.Config.AllowMsgSchedules && (pattern != "" || zone == "" || zones[zone] == nil):
			return jsapi.CodeMessageSchedulesDisabled.Err()
		case zoned && (zone == "" || zones[zone] == nil):
			return jsapi.CodeMessageSchedulesTimeZoneInvalid.Err()
		case pattern != "" && !timed:
			return jsapi.CodeMessageSchedulesPatternInvalid.Err()
		}
	}
	if pattern != "" {
		if err := s.checkSchedule(m, fields); err != nil {
			return err
		}
	}
	next, ends := fields["Nats-Schedule-Next"], fields["Nats-Scheduler"]
	if next == "" && ends == "" {
		return nil
	}
	if next != "purge" || ends == m.Subject || !isLiteral(ends) {
		return jsapi.CodeMessageSchedulesSchedulerInvalid.Err()
	}
	if !s.Config.AllowMsgSchedules {
		return jsapi.CodeMessageSchedulesDisabled.Err()
	}
	for i := len(before) - 1; i >= 0; i-- {
		if before[i].Subject != ends {
			continue
		}
		if parseFields(before[i].Header)["Nats-Schedule"] == "" {
			return jsapi.CodeMessageSchedulesSchedulerInvalid.Err()
		}
		return nil
	}
	return nil
}

func (s *Stream) checkSchedule(m *Message, fields map[string]string) *jsapi.Error {
	target, source, rollup := fields["Nats-Schedule-Target"], fields["Nats-Schedule-Source"], fields["Nats-Schedule-Rollup"]
	_, valid := lifeOf(fields["Nats-Schedule-TTL"])
	literal := func(subject string) bool { return subject != m.Subject && isLiteral(subject) }
	switch {
	case !valid:
		return jsapi.CodeMessageSchedulesTTLInvalid.Err()
	case rollup != "" && rollup != "sub":
		return jsapi.CodeMessageSchedulesRollupInvalid.Err()
	case fields["Nats-Schedule-TTL"] != "" && !s.Config.AllowMsgTTL:
		return jsapi.CodeMessageTTLDisabled.Err()
	case !literal(target):
		return jsapi.CodeMessageSchedulesTargetInvalid.Err()
	case source != "" && (!literal(source) || source == target):
		return jsapi.CodeMessageSchedulesSourceInvalid.Err()
	case !matchesAny(target, s.Config.Subjects):
		return jsapi.CodeMessageSchedulesTargetInvalid.Err()
	case source != "" && !matchesAny(source, s.Config.Subjects):
		return jsapi.CodeMessageSchedulesSourceInvalid.Err()
	}
	switch strings.ToLower(fields["Nats-Rollup"]) {
	case "":
		fields["Nats-Rollup"] = "sub"
		m.Header = strings.TrimSuffix(m.Header, "\r\n") + "Nats-Rollup: sub\r\n\r\n"
	case "sub":
	default:
		return jsapi.CodeMessageSchedulesRollupInvalid.Err()
	}
	return nil
}

func isLiteral(subject string) bool {
	return !slices.Contains(split(subject), "") && !strings.ContainsAny(subject, "*> ")
}

// schedule notes what a message that is about to be stored means for schedules: it may be one, end the one of its subject, or say
// when the one that published it is due next.
func (s *Stream) schedule(m *Message, fields map[string]string) {
	if fields["Nats-Schedule"] != "" || fields["Nats-Scheduler"] == "" {
		for i := range s.Messages {
			s.Messages[i].Scheduled = s.Messages[i].Scheduled && s.Messages[i].Subject != m.Subject
		}
	}
	if fields["Nats-Schedule"] != "" {
		next, ok := nextTime(fields["Nats-Schedule"], fields["Nats-Schedule-Time-Zone"], m.Time, s.Clock)
		m.Scheduled, m.Due = true, math.MaxInt64
		if ok {
			m.Due = next.UnixNano()
		}
		if zone := fields["Nats-Schedule-Time-Zone"]; ok && zone != "" && zone != "UTC" && s.Version.Has(rules.LeaderKnowsLocalTime) {
			// It is due at once, for the leader to name its first time after this second.
			m.Due = math.MinInt64 + time.Unix(0, max(m.Time, s.Clock)).Truncate(time.Second).UnixNano() + 1
		}
	}
	if next, err := time.Parse(time.RFC3339Nano, fields["Nats-Schedule-Next"]); err == nil {
		for i := range s.Messages {
			if s.Messages[i].Subject == fields["Nats-Scheduler"] {
				s.Messages[i].Due = next.UnixNano()
			}
		}
	}
}

// purgeSchedule removes a finished schedule, and the earlier messages of its subject.
func (s *Stream) purgeSchedule(subject string) {
	var schedule uint64
	for _, m := range s.Messages {
		if m.Scheduled && m.Subject == subject {
			schedule = m.Seq
		}
	}
	laterToo := !s.Version.Has(rules.ScheduleEndKeepsLater)
	s.remove(func(m Message) bool { return matches(m.Subject, subject) && (m.Seq <= schedule || laterToo) })
}

// noteNextDue ends or advances the schedule that a message names, whether or not the message is stored.
func (s *Stream) noteNextDue(fields map[string]string) {
	due := int64(math.MaxInt64)
	if next, err := time.Parse(time.RFC3339Nano, fields["Nats-Schedule-Next"]); err == nil {
		due = next.UnixNano()
	} else if fields["Nats-Schedule-Next"] != "purge" {
		return
	}
	for i := range s.Messages {
		if s.Messages[i].Scheduled && s.Messages[i].Subject == fields["Nats-Scheduler"] {
			s.Messages[i].Due = due
		}
	}
}

// Due returns the schedules that fire at a time, in their order.
func (s *Stream) Due(now int64) (due []Message) {
	for _, m := range s.Messages {
		if m.Scheduled && m.Due <= now && s.Config.AllowMsgSchedules && !s.Config.Sealed && !s.Config.Restoring() {
			due = append(due, m)
		}
	}
	return due
}

// NextDue is when the next schedule fires, 0 for never.
func (s *Stream) NextDue() int64 {
	all := s.Due(math.MaxInt64 - 1)
	if len(all) == 0 {
		return 0
	}
	return max(slices.MinFunc(all, func(a, b Message) int { return cmp.Compare(a.Due, b.Due) }).Due, 1)
}

// Firing returns the message that a schedule publishes at the given time.
func (s *Stream) Firing(now int64, of Message) Draft {
	fields := parseFields(of.Header)
	content := &of
	if last := s.LastBySubject(fields["Nats-Schedule-Source"]); last != nil && fields["Nats-Schedule-Source"] != "" {
		content = last
	}
	header := "NATS/1.0\r\n"
	for _, line := range strings.Split(strings.TrimPrefix(content.Header, "NATS/1.0\r\n"), "\r\n") {
		name, _, _ := strings.Cut(line, ":")
		dropped := strings.HasPrefix(name, "Nats-Schedule") || strings.HasPrefix(name, "Nats-Expected-") ||
			slices.Contains([]string{"", "Nats-Msg-Id", "Nats-TTL", "Nats-Rollup"}, name)
		if !dropped {
			header += line + "\r\n"
		}
	}
	next := "purge"
	if at, _ := nextTime(fields["Nats-Schedule"], fields["Nats-Schedule-Time-Zone"], of.Due, now); !strings.HasPrefix(fields["Nats-Schedule"], "@at") {
		next = at.Format(time.RFC3339Nano)
	}
	// An interval begins at a whole second only the first time, and after a time that was missed.
	if text, repeats := strings.CutPrefix(fields["Nats-Schedule"], "@every "); repeats {
		every, _ := time.ParseDuration(text) // it was checked when the schedule was stored
		at := time.Unix(0, of.Due).UTC().Add(every)
		if at.Before(time.Unix(0, now)) {
			at = time.Unix(0, now).UTC().Round(time.Second).Add(every)
		}
		next = at.Format(time.RFC3339Nano)
	}
	header += fmt.Sprintf("Nats-Scheduler: %s\r\nNats-Schedule-Next: %s\r\n", of.Subject, next)
	if ttl := fields["Nats-Schedule-TTL"]; ttl != "" {
		header += "Nats-TTL: " + ttl + "\r\n"
	}
	if rollup := fields["Nats-Schedule-Rollup"]; rollup != "" {
		header += "Nats-Rollup: " + rollup + "\r\n"
	}
	return Draft{Subject: fields["Nats-Schedule-Target"], Header: header + "\r\n", Payload: content.Payload}
}

// Fire stores what a schedule publishes at its due time, once. What the stream can not store is left out. A draft
// without a subject only names the next time.
func (s *Stream) Fire(now int64, of Message, d Draft) *jsapi.Error {
	due := slices.ContainsFunc(s.Due(now), func(m Message) bool { return m.Seq == of.Seq && m.Due == of.Due })
	if !due {
		return jsapi.CodeStreamSequenceNotMatch.Err()
	}
	m := Message{Seq: s.next(), Time: now, Subject: s.rename(d.Subject), Header: d.Header, Payload: d.Payload}
	fields := parseFields(d.Header)
	var refused *jsapi.Error
	if limit := int(s.Config.MaxMsgSize); d.Subject != "" && limit >= 0 && len(m.Header)+len(m.Payload) > limit {
		refused = jsapi.CodeStreamMessageExceedsMaximum.Err()
	} else if d.Subject != "" {
		s.keep(m, fields)
	}
	if old := s.at(of.Seq); old != nil && old.Scheduled && old.Due == of.Due { // nothing was stored that says so
		defer s.releaseEnded(s.sparedSeqs())
		old.Due = math.MaxInt64
		if next, err := time.Parse(time.RFC3339Nano, fields["Nats-Schedule-Next"]); err == nil {
			old.Due = next.UnixNano()
		}
	}
	return refused
}
