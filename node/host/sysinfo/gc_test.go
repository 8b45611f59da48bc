package sysinfo

import "testing"

func TestOnlyLargeHeapsOfPayloadsGetLessHeadroom(t *testing.T) {
	for _, c := range []struct {
		liveMiB, scannedMiB uint64
		want                int
	}{{0, 0, 100}, {30, 1, 100}, {100, 2, 40}, {1000, 2, 10}, {300, 15, 30}, {1000, 300, 100}} {
		if got := gcPercent(c.liveMiB<<20, c.scannedMiB<<20); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
