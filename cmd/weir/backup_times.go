package main

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"
)

// longDuration is a flag for a duration that may begin with days, and is not negative.
type longDuration time.Duration

func (d *longDuration) Type() string { return "duration" }

func (d *longDuration) String() string {
	if *d == 0 {
		return ""
	}
	return time.Duration(*d).String()
}

func (d *longDuration) Set(text string) error {
	days, rest := "0", text
	if before, after, found := strings.Cut(text, "d"); found {
		days, rest = before, cmp.Or(after, "0")
	}

	count, daysErr := strconv.ParseUint(days, 10, 16)
	part, restErr := time.ParseDuration(rest)
	sum := time.Duration(count)*24*time.Hour + part
	if daysErr != nil || restErr != nil || part < 0 || sum < 0 {
		return errors.New("not a duration such as 90s, 10m, 12h or 30d")
	}
	*d = longDuration(sum)
	return nil
}

// moment is a flag for a time, or for a duration before now.
type moment time.Time

func (m *moment) Type() string { return "time" }

func (m *moment) String() string {
	if time.Time(*m).IsZero() {
		return ""
	}
	return time.Time(*m).Format(time.RFC3339Nano)
}

func (m *moment) Set(text string) error {
	var ago longDuration
	if ago.Set(strings.TrimPrefix(strings.TrimSuffix(text, " ago"), "-")) == nil {
		*m = moment(time.Now().Add(-time.Duration(ago)))
		return nil
	}

	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), time.Local); err == nil && !t.IsZero() {
			*m = moment(t)
			return nil
		}
	}
	return errors.New("not a time such as 2026-03-01T14:30:00Z, '2026-03-01 14:30' or 10m")
}
