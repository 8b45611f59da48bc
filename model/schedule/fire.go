package schedule

import (
	"time"

	"weir/model/header"
	"weir/model/subject"
)

// Due is a schedule that is ready to fire.
type Due struct {
	// Subject and Header are those of the schedule's message.
	Subject string
	Header  []byte
	// At is when it was due, Now the present time, both Unix nanoseconds.
	At, Now int64
}

// Source returns the subject whose last message is to be published instead of the schedule's own, nil without one.
func Source(hdr []byte) []byte { return header.Get(hdr, header.ScheduleSource) }

// Message returns the subject and header of the message that the schedule publishes. content is the header of the message being copied: the
// schedule itself, or the last message on its source subject.
//
// It returns false if the schedule is invalid or has no further occurrence.
func (d *Due) Message(content []byte) (target, hdr []byte, ok bool) {
	timing, scheduled, err := Of(d.Header)
	target = header.Get(d.Header, header.ScheduleTarget)
	// A schedule from an archive has not passed the checks of a publish.
	source := Source(d.Header)
	if !scheduled || err != nil || !subject.ValidLiteral(target) || len(source) > 0 && !subject.ValidLiteral(source) {
		return nil, nil, false
	}
	next, ok := timing.following(d.At, d.Now)
	if !ok {
		return nil, nil, false
	}
	// The copy is a new message: the original's expectations are stale, and its ID would make it a duplicate. The prefix also covers
	// Nats-Scheduler.
	hdr = header.DeletePrefix(header.DeletePrefix(content, "Nats-Schedule"), "Nats-Expected-")
	for _, name := range [...]string{header.MsgID, header.TTL, header.Rollup} {
		hdr = header.Delete(hdr, name)
	}
	hdr = header.Append(hdr, header.Scheduler, d.Subject)
	if timing.Repeats() {
		hdr = header.Append(hdr, header.ScheduleNext, next.Format(time.RFC3339Nano))
	} else {
		hdr = header.Append(hdr, header.ScheduleNext, header.ScheduleNextPurge)
	}
	if ttl := header.Get(d.Header, header.ScheduleTTL); len(ttl) > 0 {
		hdr = header.Append(hdr, header.TTL, string(ttl))
	}
	if rollup := header.Get(d.Header, header.ScheduleRollup); len(rollup) > 0 {
		hdr = header.Append(hdr, header.Rollup, string(rollup))
	}
	return target, hdr, true
}
