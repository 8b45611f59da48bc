package fairshare

import (
	"testing"
)

func TestBytesAtAGateAroundTheirBound(t *testing.T) {
	for _, c := range []struct {
		first, second int
		fits          bool
	}{{1, BytesMax - 2, true}, {1, BytesMax - 1, true}, {1, BytesMax, false}, {BytesMax + 1, 1, false}} {
		var g Gate
		running := 0
		start := func() { running++ }
		for range RunningMax {
			g.Enter("a", BytesMax, start) // those in progress do not count
		}
		for range 2 { // requests that have started give their room back
			if first, second := g.Enter("a", c.first, start), g.Enter("a", c.second, start); !first || second != c.fits {
				t.Errorf("%+v: the first may wait: %t, the second: %t", c, first, second)
			}
			if !g.Enter("b", BytesMax, func() { g.Leave("b") }) {
				t.Errorf("%+v: another account is refused", c)
			}
			for range g.accounts["a"].waiting {
				running--
				g.Leave("a")
			}
		}
		for range RunningMax {
			running--
			g.Leave("a")
		}
		if running != 0 || len(g.accounts) > 0 {
			t.Errorf("%+v: %d requests are running, and %d accounts are remembered", c, running, len(g.accounts))
		}
	}
}
