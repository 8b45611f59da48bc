package oracle

import (
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
)

// Copied is a mirror's progress in copying its origin.
type Copied struct {
	// Incarnation identifies the origin, 0 before the mirror has started. Everything up to Through has been copied.
	Incarnation, Through uint64
}

// Follow switches a mirror from the origin incarnation before (0: none) to a new one, starting after the given sequence.
func (s *Stream) Follow(incarnation, before, after uint64) *jsapi.Error {
	wrong := incarnation == 0 || incarnation == before || before != s.Copied.Incarnation
	if s.Config.Mirror == nil || wrong || before != 0 && len(s.Messages) > 0 {
		return jsapi.CodeStreamSequenceNotMatch.Err()
	}
	if before != 0 { // the mirror starts over
		if s.Version.Has(rules.RestartForgetsUploads) {
			s.uploads, s.postponed = nil, nil
		}
		s.Last, s.First, s.LastTime = after, after+1, 0
		s.times.last, s.times.floor, s.times.setBack = age{}, 0, false
		for _, c := range s.Consumers {
			c.cursor, c.chosen, c.Pending, c.unsentFrom = after+1, nil, nil, 0
			c.forgetUnconfirmed()
			c.Delivered.Consumer += c.Credit()
			if s.Version.Has(rules.RestartBreaksCopyConsumers) && (c.Config.Direct || c.Config.AckPolicy == jsapi.AckFlowControl) {
				c.Delivered.Consumer++
			}
			c.Delivered.Stream, c.Floor = after, Position{c.Delivered.Consumer, after}
		}
	}
	s.Copied = Copied{incarnation, max(after, s.Last)}
	if len(s.Messages) == 0 && s.Copied.Through > s.Last {
		s.removeBelow(s.Copied.Through + 1)
	}
	return nil
}

// FollowRestored is Follow for an origin that was restored from the one before. The mirror keeps what it has.
func (s *Stream) FollowRestored(incarnation, before, after uint64) *jsapi.Error {
	if !s.Version.Has(rules.CopiesOutliveRestore) {
		return s.Follow(incarnation, before, after)
	}
	if s.Config.Mirror == nil || incarnation == 0 || incarnation == before || before != s.Copied.Incarnation {
		return jsapi.CodeStreamSequenceNotMatch.Err()
	}
	s.Copied.Incarnation = 0
	return s.Follow(incarnation, 0, after)
}

// Copy stores an origin message in a mirror that has copied up to from. An empty subject means that the origin has no message up to the
// sequence of m.
func (s *Stream) Copy(incarnation, from uint64, m Message) *jsapi.Error {
	if s.Config.Mirror == nil || incarnation != s.Copied.Incarnation || from != s.Copied.Through || m.Seq <= from {
		return jsapi.CodeStreamSequenceNotMatch.Err()
	}
	if m.Subject == "" || m.Seq <= s.Last {
		s.Copied.Through = m.Seq
		return nil
	}
	m.Subject, _ = transformed(m.Subject, s.Config.Mirror.SubjectTransforms...)
	m.Subject = s.rename(m.Subject)
	fields := parseFields(m.Header)
	if scheduler := fields["Nats-Scheduler"]; isLiteral(scheduler) && s.Version.Has(rules.CopiedSchedulesEnd) {
		scheduler, _ = transformed(scheduler, s.Config.Mirror.SubjectTransforms...)
		fields["Nats-Scheduler"] = s.rename(scheduler)
	}
	if err := s.checkCopy(m, fields); err != nil {
		return err
	}
	s.Copied.Through = m.Seq
	s.keep(m, fields)
	return nil
}

// checkCopy validates a message that another stream has accepted. A rollup that this stream does not allow is ignored.
func (s *Stream) checkCopy(m Message, fields map[string]string) *jsapi.Error {
	switch {
	case s.Config.Sealed:
		return jsapi.CodeStreamSealed.Err()
	case s.Config.Storage == jsapi.FileStorage && s.size(m) > 32<<20:
		return jsapi.CodeStreamStoreFailed.With("message too large")
	}
	rolls := strings.ToLower(fields["Nats-Rollup"])
	if !s.Config.AllowRollup || s.Config.DenyPurge || rolls != "sub" && rolls != "all" {
		delete(fields, "Nats-Rollup")
	}
	return s.checkLimits(m, fields)
}
