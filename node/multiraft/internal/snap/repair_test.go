package snap

import (
	"slices"
	"testing"
	"time"
)

// outrunningWorld returns a world in which the replica on server 2 is ahead of each snapshot, as under load.
func outrunningWorld() (*fakeWorld, *fakeServer) {
	w := newWorld()
	leader, s := w.servers[0], w.servers[1]
	leader.replicas[7] = &fakeReplica{fakeServer: leader, leader: 1, index: 100, parts: map[uint64]uint64{0: 50}}
	s.replicas[7] = &fakeReplica{fakeServer: s, leader: 1, index: 101, staged: map[uint64]uint64{0: 50}}
	return w, s
}

func TestRepairHoldsANeededReplicaOnlyWhenThePassesGetNoShorter(t *testing.T) {
	cases := []struct {
		name      string
		spareable bool
		passes    []time.Duration // the hold begins after the last
	}{
		{name: "a short first pass", passes: []time.Duration{time.Second / 2}},
		{name: "shrinking passes", passes: []time.Duration{16 * time.Second, 4 * time.Second, time.Second, time.Second / 4}},
		{name: "stagnant passes", passes: []time.Duration{16 * time.Second, 4 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second}},
		{name: "the others suffice", spareable: true, passes: []time.Duration{16 * time.Second}},
	}
	for _, c := range cases {
		w, s := outrunningWorld()
		s.spareable = c.spareable
		s.transfers.Repair(7, 1)
		r := s.transfers.receivingOf(7)

		for i, took := range c.passes {
			w.setNow(w.now + int64(took))
			w.deliverUntil(func() bool { return r.passes.began == w.now })
			if want := i == len(c.passes)-1; s.transfers.Holds(7) != want {
				t.Errorf("%s: after pass %d the replica is held: %t, want %t", c.name, i+1, !want, want)
			}
		}
	}
}

func TestLastPassOutlastsACheckpointThatBeganBeforeTheHold(t *testing.T) {
	w, s := outrunningWorld()
	s.transfers.Repair(7, 1)
	w.deliverUntil(func() bool { return s.transfers.Holds(7) })

	leader := w.servers[0].replicas[7]
	leader.saving = 100
	leader.index = 102
	w.deliver()
	if s.replicas[7].index != leader.index {
		t.Errorf("the hold has ended without an install:\n%s", w.show())
	}
}

func TestRepairBacksOffAfterEachHoldThatWasInVain(t *testing.T) {
	w, s := outrunningWorld()
	var attempts []int
	for second := range 200 {
		if s.transfers.Repair(7, 1); s.transfers.receivingOf(7) != nil {
			attempts = append(attempts, second)
		}
		w.deliver()
		w.tick(1e9)
	}
	if want := []int{0, 2, 6, 14, 30, 62, 126, 190}; !slices.Equal(attempts, want) {
		t.Errorf("the attempts are at the seconds %v, want %v", attempts, want)
	}

	s.replicas[7].index = 5
	if w.offerAfter(0); s.replicas[7].index != 100 {
		t.Error("the pause of the repair delays a snapshot that Raft offers")
	}
}
