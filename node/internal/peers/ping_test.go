package peers

import (
	"testing"

	"weir/transport/peerwire"
)

func TestIdleServerPingsLessOften(t *testing.T) {
	const tick, patience = int64(100e6), int64(1e9)
	table := New(Config{Buffer: func() []byte { return nil }})
	p := table.Begin(2, &peerwire.Hello{ID: 2}, 0)
	mono := int64(0)
	pings := func(ticks int, busy bool) (n int) {
		for range ticks {
			mono += tick
			before := len(*table.Frames(p.ID))
			if table.Ping(p, mono, patience, busy); len(*table.Frames(p.ID)) > before {
				n++
			}
		}
		return n
	}
	for i, c := range []struct {
		ticks int
		busy  bool
		want  int
	}{{300, false, 300}, {30, false, 10}, {1, true, 1}, {300, false, 300}, {30, false, 10}} {
		if got := pings(c.ticks, c.busy); got != c.want {
			t.Errorf("phase %d: %d pings in %d ticks, want %d", i, got, c.ticks, c.want)
		}
	}
}
