// Package schedule computes when scheduled messages are due (ADR-51), and what is published then.
//
// A schedule is a stored message whose header says when (Nats-Schedule) and where (Nats-Schedule-Target) a copy of it is to be
// published. The package is pure: times are arguments, and time zones come from data in this package instead of the machine's.
//
// Governments change the rules of time zones, but a log must always replay alike. So a stream's leader computes local times with Of, and
// puts them into commands. State machines use only Frozen, whose results never change.
package schedule

import (
	"math"
	"strings"
	"time"

	"weir/model/header"
)

// Timing is a parsed Nats-Schedule field.
type Timing struct {
	// once and at describe an @at schedule, every an @every schedule, and cron all others.
	at    time.Time
	once  bool
	every time.Duration
	cron  cron
	// frozen says that the result is for a state machine; see Frozen.
	frozen bool
}

// everyMin is the shortest interval of an @every schedule.
const everyMin = time.Second

// predefined are the names of common cron expressions.
var predefined = map[string]string{
	"@yearly": "0 0 0 1 1 *", "@annually": "0 0 0 1 1 *", "@monthly": "0 0 0 1 * *", "@weekly": "0 0 0 * * 0",
	"@daily": "0 0 0 * * *", "@midnight": "0 0 0 * * *", "@hourly": "0 0 * * * *",
}

// Parse parses "@at <RFC 3339 time>", "@every <duration>", a predefined name, or a cron expression of six fields (second, minute,
// hour, day of month, month, day of week). zone is the time zone of a cron expression, nil without one (UTC); the other
// forms take none.
func Parse(pattern string, zone *time.Location) (t Timing, ok bool) {
	if text, found := strings.CutPrefix(pattern, "@at "); found {
		at, err := time.Parse(time.RFC3339, text)
		return Timing{at: at, once: true}, err == nil && zone == nil
	}
	if text, found := strings.CutPrefix(pattern, "@every "); found {
		every, err := time.ParseDuration(text)
		return Timing{every: every}, err == nil && every >= everyMin && zone == nil
	}
	if expression, found := predefined[pattern]; found {
		pattern = expression
	}
	if zone == nil {
		zone = time.UTC
	}
	t.cron, ok = parseCron(pattern, zone)
	return t, ok
}

// Repeats reports whether the schedule fires more than once.
func (t *Timing) Repeats() bool { return !t.once }

// Next returns when the schedule is due after from, both Unix nanoseconds. Times that have passed at now are skipped: after
// downtime a schedule fires once, not once for each time that it missed. It reports false when there is no such time in
// the next five years.
func (t *Timing) Next(from, now int64) (next time.Time, ok bool) {
	switch {
	case t.once:
		return t.at, true
	case t.every > 0:
		next = nearestSecond(from).Add(t.every)
		if next.Before(time.Unix(0, now)) {
			next = nearestSecond(now).Add(t.every)
		}
		return next, true
	}
	next, ok = t.occurrenceAfter(time.Unix(0, from))
	if ok && next.Before(time.Unix(0, now)) {
		next, ok = t.occurrenceAfter(nearestSecond(now))
	}
	return next, ok
}

// occurrenceAfter returns the first time after from at which a cron expression fires.
func (t *Timing) occurrenceAfter(from time.Time) (time.Time, bool) {
	if t.IsLocal() && !t.cron.periodic && !t.frozen {
		return t.cron.onceAfter(from)
	}
	return t.cron.after(from)
}

// IsLocal reports whether the times of the schedule depend on the rules of a time zone.
func (t *Timing) IsLocal() bool { return t.cron.zone != nil && t.cron.zone != time.UTC }

// following is Next for a schedule that fires because it was due at a time. An interval counts from exactly that time, since rounding it
// at each firing would make the interval a whole number of seconds.
func (t *Timing) following(due, now int64) (next time.Time, ok bool) {
	if t.every == 0 {
		return t.Next(due, now)
	}
	next = time.Unix(0, due).UTC().Add(t.every)
	if next.Before(time.Unix(0, now)) {
		return t.Next(now, now)
	}
	return next, true
}

func nearestSecond(nanos int64) time.Time { return time.Unix(0, nanos).UTC().Round(time.Second) }

// Nanos returns t in Unix nanoseconds, clamped to the range of int64.
func Nanos(t time.Time) int64 {
	switch {
	case t.Before(time.Unix(0, math.MinInt64)):
		return math.MinInt64
	case t.After(time.Unix(0, math.MaxInt64)):
		return math.MaxInt64
	}
	return t.UnixNano()
}

// Of parses the schedule in a message's header, with the current time zones. scheduled is false if there is none.
func Of(hdr []byte) (t Timing, scheduled bool, err error) { return currentZones.parse(hdr) }

// Frozen is Of for state machines. It has the time zones of the first release, and that release's treatment of the days on which clocks
// change: a time that the clocks skip is left out, and one that they repeat counts twice.
func Frozen(hdr []byte) (t Timing, scheduled bool, err error) {
	t, scheduled, err = frozenZones.parse(hdr)
	t.frozen = true
	return t, scheduled, err
}

func (z zones) parse(hdr []byte) (t Timing, scheduled bool, err error) {
	var zone *time.Location
	if name := header.Get(hdr, header.ScheduleTimeZone); name != nil {
		if zone = z.load(string(name)); zone == nil {
			return t, true, ErrZone
		}
	}
	pattern := header.Get(hdr, header.Schedule)
	if len(pattern) == 0 {
		return t, false, nil
	}
	t, ok := Parse(string(pattern), zone)
	if !ok {
		return t, true, ErrPattern
	}
	return t, true, nil
}
