package volume

import (
	"testing"
	"time"
)

func TestOperationsEndAsTheLimitsAllow(t *testing.T) {
	const ms = time.Millisecond
	cloud := Limits{Latency: 2 * ms, Bandwidth: 125, IOPS: 3000}
	for _, c := range []struct {
		name         string
		limits       Limits
		count, bytes int
		want         time.Duration // until the last operation ends, if all arrive at once
	}{
		{name: "no limits", count: 1000, bytes: operationBytes},
		{name: "latencies overlap", limits: cloud, count: 10, bytes: 4096, want: 2 * ms},
		{name: "bandwidth", limits: cloud, count: 500, bytes: 250_000, want: time.Second - burst + 2*ms},
		{name: "operations", limits: cloud, count: 3000, bytes: 4096, want: time.Second - burst + 2*ms},
		{name: "an operation exceeds the burst", limits: Limits{Bandwidth: 1, IOPS: 1}, count: 2, bytes: operationBytes, want: 2*time.Second - burst},
	} {
		throttle := &throttle{limits: c.limits}
		// An idle hour earns no more than the burst.
		start := throttle.admit(time.Now(), c.bytes).Add(time.Hour)
		var end time.Time
		for range c.count {
			end = throttle.admit(start, c.bytes)
		}
		if got := end.Sub(start).Round(10 * time.Microsecond); got != c.want {
			t.Errorf("%s: the operations take %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNegativeLimitsAreRefused(t *testing.T) {
	for _, limits := range []Limits{{Latency: -1}, {Bandwidth: -1}, {IOPS: -1}} {
		if limits.Check() == nil {
			t.Errorf("%+v is accepted", limits)
		}
	}
}
