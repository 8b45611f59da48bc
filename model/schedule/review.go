package schedule

import (
	"math"
	"time"

	"weir/model/header"
)

// After a clock was set back, a repeating schedule is due too late, while the time of an @at schedule still holds. A stream knows only due
// times, so it puts all of them under review: they become due at once, and the leader, which reads the schedule, answers with the right
// time instead of a message. A new schedule with a time zone begins under review too, because only the leader has the current zones.

// UnderReview returns the due time that asks for the review of another one. It lies before 1970, and keeps that time in its lower bits.
func UnderReview(due int64) int64 {
	if due <= 0 || due == math.MaxInt64 {
		return due
	}
	return due | math.MinInt64
}

// FirstReview returns the due time of a new schedule that IsLocal. It asks the leader for the first occurrence after a time.
//
// An occurrence of a cron expression is a whole second, so the odd nanosecond says that the time is only where the search begins.
func FirstReview(after int64) int64 {
	const second = int64(time.Second)
	return UnderReview(max(after, 0)/second*second + 1)
}

// Review reports whether the schedule needs another due time, instead of being due. If so, it returns a header that names that time.
func (d *Due) Review() (hdr []byte, underReview bool) {
	timing, scheduled, err := Of(d.Header)
	asPublished := timing.once && Nanos(timing.at) == d.At
	if !scheduled || err != nil || asPublished {
		return nil, false
	}

	var due int64
	if d.At < 0 {
		due = timing.reviewed(d.At&math.MaxInt64, d.Now)
	} else if due = timing.corrected(d.At); due == d.At {
		return nil, false
	}
	return header.Append(nil, header.ScheduleNext, time.Unix(0, due).UTC().Format(time.RFC3339Nano)), true
}

// reviewed returns the right time for a due time that is under review.
func (t *Timing) reviewed(due, now int64) int64 {
	if isFirst := t.IsLocal() && due%int64(time.Second) != 0; isFirst {
		// The search does not begin at now, because an occurrence that has passed since the publish must still fire.
		first, ok := t.occurrenceAfter(time.Unix(0, due))
		if due = math.MaxInt64; ok {
			due = Nanos(first)
		}
	}
	if next, ok := t.Next(now, now); ok {
		due = min(due, Nanos(next))
	}
	return due
}

// corrected returns the occurrence that a due time stands for, if a server with other rules of the zone has put it up to an hour too early.
// Otherwise it returns the due time.
//
// Suppose that a job for 09:00 is due at 08:00 UTC, but that its zone has since moved from UTC+1 to UTC. If it fired now, its next time
// would be 09:00 UTC, and it would run twice on that day. A due time that is too late needs no correction: the job runs once, and late.
func (t *Timing) corrected(due int64) int64 {
	if !t.IsLocal() {
		return due
	}
	at := time.Unix(0, due)
	next, ok := t.occurrenceAfter(at.Add(-time.Hour - time.Second))
	if ok && next.After(at) && next.Sub(at) <= time.Hour {
		return Nanos(next)
	}
	return due
}
