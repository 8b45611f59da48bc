//go:build unix

package nemesis

import (
	"slices"
	"testing"
	"time"

	"weir/cmd/internal/servertest/testbed"
)

func TestEqualSeedsDrawEqualFaults(t *testing.T) {
	draw := func(seed uint64) []fault {
		n := New(&testbed.Cluster{Servers: make([]*testbed.Server, 3)}, Options{Seed: seed, Quiet: time.Second, Hold: time.Second}, nil, nil)
		var all []fault
		for i := range 50 {
			s := &n.breaks
			if i%2 == 0 {
				s = &n.asks
			}
			k, f := s.draw()
			if k.name != f.kind {
				t.Fatalf("kind %s has the name %s", k.name, f.kind)
			}
			all = append(all, f)
		}
		return all
	}
	if !slices.Equal(draw(1), draw(1)) {
		t.Error("one seed drew two schedules")
	}
	if slices.Equal(draw(1), draw(2)) {
		t.Error("two seeds drew one schedule")
	}
}

// TestSeedsKeepTheirSchedules fails if a kind joins the default: the sum of the weights enters every draw.
func TestSeedsKeepTheirSchedules(t *testing.T) {
	const breaks, asks = 132, 32
	n := New(&testbed.Cluster{Servers: make([]*testbed.Server, 3)}, Options{}, nil, nil)
	if n.breaks.weight != breaks || n.asks.weight != asks {
		t.Errorf("the default faults weigh %d and %d, want %d and %d", n.breaks.weight, n.asks.weight, breaks, asks)
	}
}
