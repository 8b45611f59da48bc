package schedule

import (
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// The fields of a cron expression, in their order.
const (
	second = iota
	minute
	hour
	dayOfMonth
	month
	dayOfWeek
	cronFields
)

// cronYears is how far ahead the next time of a cron expression is searched.
const cronYears = 5

// domain is the range of one field.
type domain struct {
	min, max int
	// names are the names of the values from min on.
	names []string
}

var domains = [cronFields]domain{
	second:     {0, 59, nil},
	minute:     {0, 59, nil},
	hour:       {0, 23, nil},
	dayOfMonth: {1, 31, nil},
	month:      {1, 12, []string{"jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"}},
	dayOfWeek:  {0, 6, []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}},
}

// cron is a parsed cron expression.
type cron struct {
	// values has bit v of a field set when the field admits the value v.
	values [cronFields]uint64
	// anyDay is set if either day field is "*" or "?". Then both must match; otherwise one suffices.
	anyDay bool
	// periodic is set if the minute or the hour is "*" or "?", with or without a step. Such an expression names no time of day.
	periodic bool
	zone     *time.Location
}

// parseCron parses an expression of six fields. A field is a list of values, ranges "a-b" and steps "a-b/n", separated by commas;
// "*" and "?" are the whole range, "a/n" reaches to its end. Months and days of the week may be named.
func parseCron(expression string, zone *time.Location) (c cron, ok bool) {
	fields := strings.Fields(expression)
	if len(fields) != cronFields {
		return c, false
	}
	for i, field := range fields {
		for part := range strings.SplitSeq(field, ",") {
			if part == "" {
				continue
			}
			values, whole, ok := domains[i].parse(part)
			if !ok {
				return c, false
			}
			c.values[i] |= values
			c.periodic = c.periodic || (i == minute || i == hour) && (part[0] == '*' || part[0] == '?')
			c.anyDay = c.anyDay || whole && (i == dayOfMonth || i == dayOfWeek)
		}
		if c.values[i] == 0 {
			return c, false
		}
	}
	c.zone = zone
	return c, true
}

// parse parses one element of a list. whole is set for the full range without a step.
func (d *domain) parse(part string) (values uint64, whole, ok bool) {
	span, steps, stepped := strings.Cut(part, "/")
	low, high, ranged := strings.Cut(span, "-")
	step := 1
	if stepped {
		if step, ok = number(steps); !ok || step == 0 {
			return 0, false, false
		}
	}
	first, last := d.min, d.max
	if low == "*" || low == "?" {
		whole = step == 1
	} else {
		if first, ok = d.value(low); !ok {
			return 0, false, false
		}
		switch {
		case ranged:
			if last, ok = d.value(high); !ok {
				return 0, false, false
			}
		case !stepped:
			last = first
		}
	}
	if first < d.min || last > d.max || first > last {
		return 0, false, false
	}
	for v := first; v <= last; v += min(step, d.max+1) {
		values |= 1 << v
	}
	return values, whole, true
}

// value parses a number or a name.
func (d *domain) value(text string) (int, bool) {
	for i, name := range d.names {
		if strings.EqualFold(text, name) {
			return d.min + i, true
		}
	}
	return number(text)
}

func number(text string) (int, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && n >= 0
}

// after returns the first matching second after t, or false if there is none within cronYears. Any published message can trigger this, so
// it searches days by calendar arithmetic and makes the slow time zone lookups only on matching days.
func (c *cron) after(t time.Time) (time.Time, bool) {
	t = t.In(c.zone).Truncate(time.Second).Add(time.Second)
	for limit := t.Year() + cronYears; ; {
		today := dateOf(t)
		day, ok := c.dayFrom(today, limit)
		if !ok {
			return time.Time{}, false
		}
		if day != today {
			start := c.startOfDay(day)
			if !start.After(t) { // the day does not exist, as when Samoa crossed the date line
				start = start.Add(24 * time.Hour)
			}
			t = start
			continue
		}
		h, m, s := t.Clock()
		sinceHour := time.Duration(m)*time.Minute + time.Duration(s)*time.Second
		switch {
		case !c.admits(hour, h):
			next := t.Add(time.Duration(c.wait(hour, h))*time.Hour - sinceHour)
			if offsetOf(next) != offsetOf(t) { // a DST change can skip or repeat an hour, so go hour by hour
				next = t.Add(time.Hour - sinceHour)
			}
			t = next
		case !c.admits(minute, m):
			t = t.Add(time.Duration(c.wait(minute, m))*time.Minute - time.Duration(s)*time.Second)
		case !c.admits(second, s):
			t = t.Add(time.Duration(c.wait(second, s)) * time.Second)
		default:
			return t, true
		}
	}
}

func offsetOf(t time.Time) int {
	_, offset := t.Zone()
	return offset
}

// wait returns the distance from value to the field's next matching value, or to where the field wraps around.
func (c *cron) wait(field, value int) int {
	if later := c.values[field] >> value; later != 0 {
		return bits.TrailingZeros64(later)
	}
	return domains[field].max + 1 - value
}

// date is a day of the calendar.
type date struct {
	year    int
	month   time.Month
	day     int
	weekday time.Weekday
}

func dateOf(t time.Time) date {
	year, month, day := t.Date()
	return date{year, month, day, t.Weekday()}
}

// add returns a later day. It must not go beyond the first of the next month.
func (d date) add(days int) date {
	d.day += days
	d.weekday = (d.weekday + time.Weekday(days)) % 7
	if d.day > d.daysOfMonth() {
		d.day = 1
		if d.month++; d.month > time.December {
			d.year, d.month = d.year+1, time.January
		}
	}
	return d
}

func (d date) daysOfMonth() int {
	switch d.month {
	case time.April, time.June, time.September, time.November:
		return 30
	case time.February:
		if d.year%4 == 0 && (d.year%100 != 0 || d.year%400 == 0) {
			return 29
		}
		return 28
	default:
		return 31
	}
}

// dayFrom returns the first matching day from d on, and false when there is none up to the year limit.
func (c *cron) dayFrom(d date, limit int) (date, bool) {
	for d.year <= limit {
		switch {
		case !c.admits(month, int(d.month)):
			d = d.add(d.daysOfMonth() + 1 - d.day)
		case !c.admitsDay(d):
			d = d.add(1)
		default:
			return d, true
		}
	}
	return d, false
}

// startOfDay returns the first moment of a day. Where clocks change at midnight that may be another hour than 0, and time.Date
// may answer with the last hour of the day before.
func (c *cron) startOfDay(d date) time.Time {
	t := time.Date(d.year, d.month, d.day, 0, 0, 0, 0, c.zone)
	if t.Hour() == 23 {
		t = t.Add(time.Hour)
	}
	return t
}

func (c *cron) admits(field, value int) bool { return c.values[field]&(1<<value) != 0 }

func (c *cron) admitsDay(d date) bool {
	ofMonth, ofWeek := c.admits(dayOfMonth, d.day), c.admits(dayOfWeek, int(d.weekday))
	if c.anyDay {
		return ofMonth && ofWeek
	}
	return ofMonth || ofWeek
}
