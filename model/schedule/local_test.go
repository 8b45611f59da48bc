package schedule

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"weir/model/header"
)

func local(pattern, zone string) []byte {
	return block("Nats-Schedule: "+pattern, "Nats-Schedule-Time-Zone: "+zone, "Nats-Schedule-Target: out")
}

func nanosOf(t *testing.T, text string) int64 {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixNano()
}

// The zones change their clocks by an hour, by half of one, by two, at midnight, and never. 2028 is a leap year.
func TestDailyScheduleFiresOnceEveryDay(t *testing.T) {
	for _, name := range []string{"Europe/Berlin", "Australia/Lord_Howe", "Antarctica/Troll", "America/Santiago", "Asia/Kathmandu"} {
		for _, clock := range [][2]int{{0, 0}, {1, 45}, {2, 0}, {2, 30}, {3, 0}, {23, 30}} {
			timing, _, _ := Of(local(fmt.Sprintf("0 %d %d * * *", clock[1], clock[0]), name))
			at := time.Date(2028, 1, 1, 0, 0, -1, 0, LoadZone(name))
			for day := 1; day <= 400; day++ {
				at, _ = timing.Next(at.UnixNano(), at.UnixNano())
				want := time.Date(2028, 1, day, clock[0], clock[1], 0, 0, time.UTC)
				justReached := !wallClock(at).Before(want) && wallClock(at.Add(-time.Second)).Before(want)
				if !justReached {
					t.Fatalf("in %s, the job for %s fires at %v", name, want.Format(time.DateTime), at)
				}
			}
		}
	}
}

func TestRepeatedHour(t *testing.T) {
	for _, c := range []struct{ pattern, from, want, frozen string }{
		{pattern: "0 30 2 * * *", from: "2027-10-31T02:00:00+02:00", want: "2027-10-31T02:30:00+02:00", frozen: "2027-10-31T02:30:00+02:00"},
		{pattern: "0 30 2 * * *", from: "2027-10-31T02:30:00+02:00", want: "2027-11-01T02:30:00+01:00", frozen: "2027-10-31T02:30:00+01:00"},
		{pattern: "0 30 2 * * *", from: "2027-10-31T02:10:00+01:00", want: "2027-11-01T02:30:00+01:00", frozen: "2027-10-31T02:30:00+01:00"},
		{pattern: "0 30 * * * *", from: "2027-10-31T02:30:00+02:00", want: "2027-10-31T02:30:00+01:00", frozen: "2027-10-31T02:30:00+01:00"},
		{pattern: "0 */10 0-5 * * *", from: "2027-10-31T02:50:00+02:00", want: "2027-10-31T02:00:00+01:00", frozen: "2027-10-31T02:00:00+01:00"},
	} {
		hdr, from := local(c.pattern, "Europe/Berlin"), nanosOf(t, c.from)
		current, _, _ := Of(hdr)
		frozen, _, _ := Frozen(hdr)
		next, _ := current.Next(from, from)
		replayed, _ := frozen.Next(from, from)
		if next.Format(time.RFC3339) != c.want || replayed.Format(time.RFC3339) != c.frozen {
			t.Errorf("%+v: next is %v, and %v in an old entry", c, next, replayed)
		}
	}
}

func TestFrozenZonesNeverChange(t *testing.T) {
	if sum := fmt.Sprintf("%x", sha256.Sum256(frozenArchive)); sum != "8f55634d05f8bca1f7bc7c69c5933428c69357e0bdf565e5ba224e3f88ff12e8" {
		t.Errorf("zones_frozen.zip has the digest %s, so logs may replay differently", sum)
	}
}

// The schedules of a zone that a renewal dropped would end.
func TestRenewalsDropNoZone(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(frozenZones)) {
		if LoadZone(name) == nil {
			t.Errorf("streams accept the zone %s, but the current zones lack it", name)
		}
	}
}

func TestReviewOfLocalTimes(t *testing.T) {
	first := func(after string) int64 { return FirstReview(nanosOf(t, after)) }
	for _, c := range []struct {
		name, zone string
		at         int64
		now, want  string
	}{
		{"a new schedule", "America/Vancouver", first("2027-01-08T12:00:00.4Z"), "2027-01-08T12:00:01Z", "2027-01-08T16:00:00Z"},
		{"a late leader", "America/Vancouver", first("2027-01-08T15:59:59.9Z"), "2027-01-10T12:00:00Z", "2027-01-08T16:00:00Z"},
		{"a clock that was set back", "America/Vancouver", first("2027-03-01T12:00:00Z"), "2027-01-08T12:00:00Z", "2027-01-08T16:00:00Z"},
		{"on time", "Africa/Casablanca", nanosOf(t, "2027-01-08T09:00:00Z"), "2027-01-08T09:00:00Z", ""},
		{"early by old rules", "Africa/Casablanca", nanosOf(t, "2027-01-08T08:00:00Z"), "2027-01-08T08:00:00Z", "2027-01-08T09:00:00Z"},
		{"late by old rules", "America/Vancouver", nanosOf(t, "2027-01-08T17:00:00Z"), "2027-01-08T17:00:00Z", ""},
	} {
		due := Due{Header: local("0 0 9 * * *", c.zone), At: c.at, Now: nanosOf(t, c.now)}
		hdr, underReview := due.Review()
		if got := string(header.Get(hdr, header.ScheduleNext)); got != c.want || underReview != (c.want != "") {
			t.Errorf("%s: the next time is %q, want %q", c.name, got, c.want)
		}
	}
}
