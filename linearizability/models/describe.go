package models

import (
	"fmt"
	"strings"
	"time"

	"weir/linearizability/history"
)

// Describe returns an operation with its whole answer, in one line of plain text. A record without an ID is a part of the read-back.
func Describe(r *history.Record) string {
	var text phrase
	text.add(r.ID != 0, "#%d", r.ID)
	text.add(r.ID == 0, "final state:")
	text.add(true, "%s", r.Kind)
	text.add(r.Subject != "" && r.Kind != history.GetSeq, "%s", r.Subject)
	text.add(r.At != 0 && r.Kind == history.Purge, "below")
	text.add(r.At != 0 && r.Kind == history.Watch, "after")
	text.add(r.At != 0, "%d", r.At)
	text.add(r.Keep != 0, "keep=%d", r.Keep)
	text.add(r.MsgID != "" && r.Kind == history.Publish, "msg_id=%s", r.MsgID)
	text.add(r.Input != "", "input=%q", r.Input)
	text.add(r.ExpectLast.Set, "expect_last=%d", r.ExpectLast.Seq)
	text.add(r.ExpectSubject.Set, "expect_subject=%d", r.ExpectSubject.Seq)
	text.add(r.Rollup, "rollup")
	text.add(r.RollupAll, "rollup_all")
	text.add(r.TTL != 0 && r.TTL != history.Never, "ttl=%v", time.Duration(r.TTL))
	if r.Batch != nil {
		text.add(true, "batch=%d/%d", r.Batch.ID, r.Batch.Seq)
		text.add(r.Batch.Commit, "commit")
	}
	if r.Counter != nil {
		text.add(true, "incr=%d total=%d", r.Counter.Incr, r.Counter.Total)
	}
	if r.Limits != nil {
		text.add(true, "max_msgs=%d max_msgs_per_subject=%d", r.Limits.MaxMsgs, r.Limits.MaxMsgsPerSubject)
	}
	if r.Via != nil {
		text.add(r.Via.Name != "", "consumer=%s", r.Via.Name)
	}
	return strings.Join(text, " ") + " -> " + strings.Join(answer(r), ", ")
}

func answer(r *history.Record) (text phrase) {
	switch {
	case r.Outcome == history.Unknown:
		text.add(true, "no answer")
		text.add(r.Stored(), "stored as seq %d", r.Seq)
	case r.Outcome == history.Rejected:
		text.add(true, "rejected")
		text.add(r.Code != 0, "code %d", r.Code)
		text.add(r.Observed, "last seq %d", r.Seq)
	case r.Kind == history.Publish:
		text.add(true, "seq %d", r.Seq)
		text.add(r.Duplicate, "duplicate")
	case r.Kind == history.Info:
		text.add(r.Messages != history.NotRecorded, "messages %d", r.Messages)
		text.add(r.First != history.NotRecorded, "first seq %d", r.First)
		text.add(true, "last seq %d", r.Seq)
	case r.Delivers():
		text.add(true, "seq %d", r.Seq)
		text.add(r.Value != 0 && r.Value != history.Corrupt, "value #%d", r.Value)
		text.add(r.Value == history.Corrupt, "not as published")
		text.add(r.Kind == history.Watch && r.Messages != history.NotRecorded, "pending %d", r.Messages)
	case r.Reads() && r.Seq == 0:
		text.add(true, "not found")
	case r.Reads():
		text.add(true, "seq %d, value #%d", r.Seq, r.Value)
		text.add(r.Kind == history.GetSeq && r.Subject != "", "on %s", r.Subject)
	case r.Kind == history.Purge && r.Messages != history.NotRecorded:
		text.add(true, "purged %d", r.Messages)
	default:
		text.add(true, "ok")
	}
	return text
}

// phrase collects the parts of a description.
type phrase []string

func (p *phrase) add(wanted bool, format string, args ...any) {
	if wanted {
		*p = append(*p, fmt.Sprintf(format, args...))
	}
}

// String describes the state in the terms of an info.
func (s *State) String() string {
	if s.messages == nil {
		return fmt.Sprintf("messages 0, last seq %d", s.last)
	}
	return fmt.Sprintf("messages %d, first seq %d, last seq %d", s.messages.len(), s.firstAbove(0).seq, s.last)
}

// DescribeFor is like String, and adds the part of the state that an operation asks about. The result is plain text.
func (s *State) DescribeFor(r *history.Record) string {
	switch {
	case s.batch.Seq > 0 && !s.keepsBatchWhole(r):
		return fmt.Sprintf("%v; batch %d is stored up to member %d, without its commit", s, s.batch.ID, s.batch.Seq)
	case r.Kind == history.Watch && r.Via != nil:
		return fmt.Sprintf("%v; skipped: %v; initial values left: %d", s, s.skippedBy(r), s.initialValuesLeft(r))
	case r.Delivers():
		return fmt.Sprintf("%v; at %d: %v; last on %s: %v", s, r.Seq, s.at(r.Seq), r.Subject, s.lastOn(r.Subject))
	case r.Kind == history.GetSeq || r.Kind == history.DeleteMsg || r.Kind == history.Ack:
		return fmt.Sprintf("%v; at %d: %v", s, r.At, s.at(r.At))
	case r.Kind == history.Purge:
		return fmt.Sprintf("%v; messages to purge: %d", s, len(s.allButLast(r.Keep, r.Subject, r.At)))
	case r.Input != "" && (r.Duplicate || s.effectOf(r.Input) != nil):
		return fmt.Sprintf("%v; for the input %q: %v", s, r.Input, s.effectOf(r.Input))
	case r.Duplicate:
		return fmt.Sprintf("%v; with the id %s: %v", s, r.MsgID, s.lastWithID(r.MsgID))
	case r.Subject != "":
		return fmt.Sprintf("%v; last on %s: %v", s, r.Subject, s.lastOn(r.Subject))
	default:
		return s.String()
	}
}

func (m *message) String() string {
	if m == nil {
		return "no message"
	}
	if m.Counter != nil {
		return fmt.Sprintf("seq %d, total %d", m.seq, m.Counter.Total)
	}
	return fmt.Sprintf("seq %d, value #%d", m.seq, m.ID)
}
