package schedule

import "time"

// Twice a year, the clocks of many zones skip or repeat an hour. A job for a time of day must still run once on those days. So it is due
// at the first moment at which the local clock shows its time or a later one. In Berlin, a job for 02:30 is due
//
//   - at 03:00 on the day when the clocks go from 02:00 to 03:00;
//   - at the first 02:30 on the day when they go from 03:00 back to 02:00.
//
// A periodic expression, such as one for every ten minutes, goes on through both passes of a repeated hour instead.

// onceAfter is like after, by the rule above.
func (c *cron) onceAfter(t time.Time) (time.Time, bool) {
	t = t.In(c.zone).Truncate(time.Second)
	shown := wallClock(t)
	if start, _ := t.ZoneBounds(); !start.IsZero() {
		// In the second pass of a repeated hour, the clock has shown later times already.
		if earlier := wallClock(start.Add(-time.Second)); earlier.After(shown) {
			shown = earlier
		}
	}

	steady := *c
	steady.zone = time.UTC
	wanted, ok := steady.after(shown)
	if !ok {
		return time.Time{}, false
	}

	// Each round looks at one period with a constant offset, from t to end.
	for {
		at := t.Add(max(wanted.Sub(wallClock(t)), 0))
		_, end := t.ZoneBounds()
		if end.IsZero() {
			return at, true
		}
		if !end.After(t) { // package time ends the last period of a leap year a day early
			end = t.Add(time.Hour)
		}
		if at.Before(end) {
			return at, true
		}
		t = end
	}
}

// wallClock returns the time in UTC that reads as t does in its own zone.
func wallClock(t time.Time) time.Time { return t.UTC().Add(time.Duration(offsetOf(t)) * time.Second) }
