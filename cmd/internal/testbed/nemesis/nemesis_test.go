//go:build unix

package nemesis

import (
	"slices"
	"testing"
	"time"

	"weir/cmd/internal/testbed"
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
