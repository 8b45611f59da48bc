package pacing

import (
	"testing"
	"time"
)

func TestWindowSettlesWithoutOvershooting(t *testing.T) {
	const bytesPerSecond, rounding = 1 << 20, 8
	c := Controller{Smallest: 1 << 10, Largest: 64 << 20, Size: bytesPerSecond, Delay: time.Second}
	for _, first := range []int{c.Smallest, c.Size / 3, c.Size * 3, c.Largest} {
		size := first
		for range 6 {
			size = c.Next(size, time.Duration(size)*time.Second/bytesPerSecond, true)
			if size < min(first, c.Size-rounding) || size > max(first, c.Size+rounding) {
				t.Errorf("from %d bytes the window overshoots to %d", first, size)
			}
		}
		if size < c.Size-rounding || size > c.Size+rounding {
			t.Errorf("from %d bytes the window settles at %d, want %d", first, size, c.Size)
		}
	}
}
