package buggify

import (
	"slices"
	"testing"
)

// acting returns those of a thousand positions at which a site acts.
func acting(site func(position uint64) bool) (positions []uint64) {
	for position := range uint64(1000) {
		if site(position) {
			positions = append(positions, position)
		}
	}
	return positions
}

func TestOnlyNamedSitesAct(t *testing.T) {
	for _, sites := range [][]string{nil, {"other"}, {"other", "site"}} {
		l, want := New(1, sites...).ForServer(0), slices.Contains(sites, "site")
		if got := l.Now("site", 100); got != want {
			t.Errorf("with %v, Now is %v", sites, got)
		}

		l.Stop()
		if l.Now("site", 100) {
			t.Errorf("with %v, Now is true after Stop", sites)
		}
		if got := l.Replicated().At("site", 100, 7); got != want {
			t.Errorf("with %v, At is %v after Stop", sites, got)
		}
	}
}

func TestServersAgreeOnlyInReplicatedState(t *testing.T) {
	var local, replicated [2][]uint64
	for i, l := range []*Local{New(1, "site").ForServer(0), New(1, "other", "site").ForServer(1)} {
		local[i] = acting(func(uint64) bool { return l.Now("site", 25) })
		replicated[i] = acting(func(position uint64) bool { return l.Replicated().At("site", 25, position) })
		for _, count := range []int{len(local[i]), len(replicated[i])} {
			if count < 200 || count > 300 {
				t.Errorf("a site of 25 percent acts %d times of 1000", count)
			}
		}
	}
	if !slices.Equal(replicated[0], replicated[1]) {
		t.Error("two replicas decide differently")
	}
	if slices.Equal(local[0], local[1]) {
		t.Error("two servers make the same local decisions")
	}
}
