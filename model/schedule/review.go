package schedule

import (
	"math"
	"time"

	"weir/model/header"
)

// After a clock was set back, a repeating schedule is due too late, while the time of an @at schedule still holds. A stream knows only due
// times, so it puts all of them under review: they become due at once, and the leader, which reads the schedule, answers with the right
// time instead of a message.

// UnderReview returns the due time that asks for the review of another one. It lies before 1970, and keeps that time in its lower bits.
func UnderReview(due int64) int64 {
	if due <= 0 || due == math.MaxInt64 {
		return due
	}
	return due | math.MinInt64
}

// Review reports whether the schedule is under review instead of due. If so, it returns a header that names its next time.
func (d *Due) Review() (hdr []byte, underReview bool) {
	if d.At >= 0 {
		return nil, false
	}
	timing, scheduled, err := Of(d.Header)
	asPublished := timing.once && Nanos(timing.at) == d.At
	if !scheduled || err != nil || asPublished {
		return nil, false
	}

	due := d.At & math.MaxInt64
	if next, ok := timing.Next(d.Now, d.Now); ok {
		due = min(due, Nanos(next))
	}
	return header.Append(nil, header.ScheduleNext, time.Unix(0, due).UTC().Format(time.RFC3339Nano)), true
}
