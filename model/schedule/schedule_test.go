package schedule

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"weir/model/header"
)

// TestNextTimes compares the first time after 2026-03-28 12:00:00.4 UTC, a Saturday, with what the pattern says.
func TestNextTimes(t *testing.T) {
	from := time.Date(2026, 3, 28, 12, 0, 0, 400_000_000, time.UTC).UnixNano()
	for _, c := range []struct{ pattern, zone, want string }{
		{"@at 2026-01-01T00:00:00Z", "", "2026-01-01T00:00:00Z"},
		{"@every 90s", "", "2026-03-28T12:01:30Z"},
		{"@hourly", "", "2026-03-28T13:00:00Z"},
		{"@daily", "America/New_York", "2026-03-29T00:00:00-04:00"},
		{"@weekly", "", "2026-03-29T00:00:00Z"},
		{"@monthly", "", "2026-04-01T00:00:00Z"},
		{"@annually", "", "2027-01-01T00:00:00Z"},
		{"* * * * * *", "", "2026-03-28T12:00:01Z"},
		{"*/20 5/10 * * * ?", "", "2026-03-28T12:05:00Z"},
		{"0 0 9 * * MON-fri", "", "2026-03-30T09:00:00Z"},
		{"0 0 9 13 * 5", "", "2026-04-03T09:00:00Z"}, // the 13th or a Friday
		{"0 0 0 29 2 *", "", "2028-02-29T00:00:00Z"},
		{"0 30 2 29 3 *", "Europe/Berlin", "2026-03-29T03:00:00+02:00"}, // there is no 2:30 on that day in 2026
		{"0 30 0 * 10 sun", "Australia/Lord_Howe", "2026-10-04T00:30:00+10:30"},
	} {
		var zone *time.Location
		if c.zone != "" {
			zone = LoadZone(c.zone)
		}
		timing, ok := Parse(c.pattern, zone)
		if !ok {
			t.Errorf("%q is not valid", c.pattern)
			continue
		}
		if next, ok := timing.Next(from, from); !ok || next.Format(time.RFC3339Nano) != c.want {
			t.Errorf("%q in %q: next is %v (%v), want %s", c.pattern, c.zone, next, ok, c.want)
		}
	}
}

// TestTimesAroundChangesOfTheClock compares the next times with those that a walk from minute to minute finds, in zones that change
// their clocks by an hour, by half of one, by two, at midnight, and never.
func TestTimesAroundChangesOfTheClock(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	zones := []string{"Europe/Berlin", "Australia/Lord_Howe", "Antarctica/Troll", "Africa/Cairo", "America/Havana", "Asia/Kathmandu"}
	for range 300 {
		zone := LoadZone(zones[random.IntN(len(zones))])
		pattern := fmt.Sprintf("0 %d,%d %d,%d * * *", random.IntN(60), random.IntN(60), random.IntN(5), random.IntN(24))
		c, ok := parseCron(pattern, zone)
		if !ok {
			t.Fatal(pattern)
		}
		months := []time.Month{time.March, time.April, time.October, time.November}
		from := time.Date(2026+random.IntN(9), months[random.IntN(len(months))], 1+random.IntN(31), random.IntN(5), random.IntN(60), 0, 0, zone)
		want := from.Add(time.Minute)
		for !c.admits(minute, want.Minute()) || !c.admits(hour, want.Hour()) {
			want = want.Add(time.Minute)
		}
		if next, ok := c.after(from); !ok || !next.Equal(want) {
			t.Fatalf("%q in %v after %v: next is %v (%v), want %v", pattern, zone, from, next, ok, want)
		}
	}
}

// TestDayThatWasLeftOut asks for a day that did not exist in Samoa in 2011. The job runs when the clocks have passed it.
func TestDayThatWasLeftOut(t *testing.T) {
	zone := LoadZone("Pacific/Apia")
	timing, _ := Parse("0 0 0 30 12 *", zone)
	from := time.Date(2011, 12, 29, 12, 0, 0, 0, zone).UnixNano()
	if next, ok := timing.Next(from, from); !ok || next.Format(time.DateTime) != "2011-12-31 00:00:00" {
		t.Errorf("next is %v", next)
	}
}

func TestInvalidPatternsAreRefused(t *testing.T) {
	for _, pattern := range []string{
		"", "x", "@at tomorrow", "@every 999ms", "@every x", "@every -5s", "@fortnightly", "* * * * *", "* * * * * * *", "60 * * * * *",
		"* * 24 * * *", "* * * 0 * *", "* * * * 13 *", "* * * * * 7", "5-1 * * * * *", "1-2-3 * * * * *", "*/0 * * * * *", ", * * * * *",
		"1/2/3 * * * * *", "-1 * * * * *", "* * * * jan- *",
	} {
		if _, ok := Parse(pattern, nil); ok {
			t.Errorf("%q is taken", pattern)
		}
	}
	for _, pattern := range []string{"@at 2026-01-01T00:00:00Z", "@every 5s"} {
		if _, ok := Parse(pattern, time.UTC); ok {
			t.Errorf("%q is taken with a time zone", pattern)
		}
	}
	if timing, ok := Parse("0 0 0 30 2 *", nil); !ok {
		t.Error("the 30th of February is no syntax error")
	} else if next, ok := timing.Next(0, 0); ok {
		t.Errorf("the 30th of February is %v", next)
	}
}

// TestMissedTimesAreSkipped fires a schedule a day late. Its next time must be in the future.
func TestMissedTimesAreSkipped(t *testing.T) {
	day, half := int64(24*time.Hour), int64(time.Second/2)
	for pattern, want := range map[string]int64{"@every 1h": day + int64(time.Hour), "@hourly": day + int64(time.Hour)} { // order-free: cases
		timing, _ := Parse(pattern, nil)
		if next, ok := timing.Next(0, day+half-1); !ok || next.UnixNano() != want {
			t.Errorf("%s: next is %v", pattern, next)
		}
	}
}

func TestIntervalsAreKeptExactly(t *testing.T) {
	start := time.Date(2026, 3, 28, 12, 0, 0, 0, time.UTC)
	for _, every := range []time.Duration{time.Second, 1400 * time.Millisecond, 1500 * time.Millisecond, time.Minute + time.Nanosecond} {
		d := Due{Subject: "at", Header: header.Append(header.Append(nil, header.Schedule, "@every "+every.String()), header.ScheduleTarget, "to")}
		fire := func(due time.Time, late time.Duration) time.Time {
			d.At, d.Now = due.UnixNano(), due.Add(late).UnixNano()
			_, hdr, _ := d.Message(nil)
			next, err := time.Parse(time.RFC3339Nano, string(header.Get(hdr, header.ScheduleNext)))
			if err != nil {
				t.Fatal(err)
			}
			return next
		}

		due := start
		for range 15 {
			due = fire(due, 700*time.Millisecond)
		}
		if got := due.Sub(start); got != 15*every {
			t.Errorf("15 intervals of %v take %v", every, got)
		}
		if got := fire(start, time.Hour).Sub(start); got != time.Hour+every {
			t.Errorf("an interval of %v that fires an hour late is next due after %v", every, got)
		}
	}
}

func TestNanosOfFarTimesAreTheNearest(t *testing.T) {
	for text, want := range map[string]int64{"0001-01-01T00:00:00Z": math.MinInt64, "9999-01-01T00:00:00Z": math.MaxInt64, "1970-01-01T00:00:01Z": 1e9} { // order-free: cases
		at, err := time.Parse(time.RFC3339, text)
		if got := Nanos(at); err != nil || got != want {
			t.Errorf("%s is %d", text, got)
		}
	}
}

func block(fields ...string) []byte {
	if len(fields) == 0 {
		return nil
	}
	return []byte("NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n")
}

func TestHeaderErrorsAreReported(t *testing.T) {
	for _, c := range []struct {
		fields    []string
		scheduled bool
		err       error
	}{
		{nil, false, nil},
		{[]string{"Nats-Schedule:"}, false, nil},
		{[]string{"Nats-Schedule-Time-Zone: Asia/Tokyo"}, false, nil},
		{[]string{"Nats-Schedule-Time-Zone:"}, true, ErrZone},
		{[]string{"Nats-Schedule: @daily", "Nats-Schedule-Time-Zone: Mars/Olympus"}, true, ErrZone},
		{[]string{"Nats-Schedule: @daily", "Nats-Schedule-Time-Zone: Local"}, true, ErrZone},
		{[]string{"Nats-Schedule: daily"}, true, ErrPattern},
		{[]string{"Nats-Schedule: @daily", "Nats-Schedule-Time-Zone: UTC"}, true, nil},
	} {
		if _, scheduled, err := Of(block(c.fields...)); scheduled != c.scheduled || err != c.err {
			t.Errorf("%q: scheduled %v, %v", c.fields, scheduled, err)
		}
	}
}

// TestMessageOfASchedule compares what schedules publish, with their own content and with that of a source.
func TestMessageOfASchedule(t *testing.T) {
	content := []string{"Nats-Schedule: @daily", "A: 1", "Nats-Msg-Id: m", "Nats-Expected-Stream: S", "Nats-Rollup: sub", "Nats-TTL: 5"}
	for _, c := range []struct{ scheduled, content, want []byte }{
		{
			block("Nats-Schedule: @every 1h", "Nats-Schedule-Target: out", "Nats-Schedule-TTL: 1m", "Nats-Schedule-Rollup: sub"), block(content...),
			block("A: 1", "Nats-Scheduler: in", "Nats-Schedule-Next: 1970-01-01T01:00:01Z", "Nats-TTL: 1m", "Nats-Rollup: sub"),
		},
		{
			block("Nats-Schedule: @at 1970-01-01T00:00:01Z", "Nats-Schedule-Target: out"), nil,
			block("Nats-Scheduler: in", "Nats-Schedule-Next: purge"),
		},
	} {
		due := Due{Subject: "in", Header: c.scheduled, At: 1e9, Now: 2e9}
		target, hdr, ok := due.Message(c.content)
		if !ok || string(target) != "out" || string(hdr) != string(c.want) {
			t.Errorf("to %s: %q, want %q", target, hdr, c.want)
		}
	}
	broken := Due{Header: header.Append(nil, header.Schedule, "@daily")}
	if _, _, ok := broken.Message(nil); ok {
		t.Error("a schedule without a target publishes")
	}
}
