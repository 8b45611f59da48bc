package subs

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestManySubscriptionsEndAtOnceAndAreRemovedInParts closes a client with more subscriptions than one sweep removes, among other clients.
// From then on it gets no messages and counts as no interest, however far the sweep has come, and it may subscribe again.
func TestManySubscriptionsEndAtOnceAndAreRemovedInParts(t *testing.T) {
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 1))
		table, in := newTable(seed), &inbox{}
		var all naive
		var ended []*Sub
		holder := &Holder{}
		subscribe := func(h *Holder) *Sub {
			s := &Sub{Conn: 1, Receiver: in, Pattern: randomSubject(random, true), Queue: []string{"", "", "q", "r"}[random.IntN(4)], Holder: h}
			table.Subscribe(s)
			return s
		}
		for range 3*RemovedMax + random.IntN(RemovedMax) {
			ended = append(ended, subscribe(holder))
			if random.IntN(100) == 0 {
				all = append(all, subscribe(nil))
			}
		}
		for i := range 50 {
			compare(t, seed, -i, table, append(all[:len(all):len(all)], ended...), randomSubject(random, false)) // fills the cache
		}
		if !table.End(holder, ended) {
			t.Fatalf("seed %d: %d subscriptions are removed at once", seed, len(ended))
		}
		before, sweeps := table.Len(), 0
		for more := true; more; sweeps++ {
			for i := range 10 {
				compare(t, seed, sweeps*10+i, table, all, randomSubject(random, false))
			}
			all = append(all, subscribe(&Holder{}))
			more = table.Sweep()
			if after := table.Len(); before+1-after > RemovedMax {
				t.Fatalf("seed %d: %d subscriptions removed in one step", seed, before+1-after)
			}
			before = table.Len()
		}
		if table.Len() != len(all) || sweeps < 3 {
			t.Errorf("seed %d: %d subscriptions of %d after %d sweeps", seed, table.Len(), len(all), sweeps)
		}
	}
}

// TestServerComesBackWhileItsInterestIsRemoved ends the session of a server with much interest and begins another. Its new interest counts
// exactly once, however far the sweep has come.
func TestServerComesBackWhileItsInterestIsRemoved(t *testing.T) {
	table := newTable(1)
	const peer, interests = 7, 2*RemovedMax + 1
	interest := func(i int) *Interest { return &Interest{Pattern: fmt.Sprint("a.", i), Queue: "q", Count: 1} }
	for i := range interests {
		table.SetInterest(peer, interest(i))
	}
	if dropped, more := table.DropPeer(peer); dropped != interests || !more {
		t.Fatalf("%d interests dropped, more to remove: %v", dropped, more)
	}
	if table.HasInterest([]byte("a.0")) {
		t.Error("a server that is gone has interest")
	}
	if table.SetInterest(peer, interest(0)) != 1 {
		t.Error("an interest of the new session was known")
	}
	for more := true; more; more = table.Sweep() {
		if got := table.Match([]byte("a.0")).Groups; len(got) != 1 || len(got[0].Remotes) != 1 {
			t.Fatalf("interest in a.0: %+v", got)
		}
	}
	if dropped, more := table.DropPeer(peer); dropped != 1 || more || table.Len() != 0 {
		t.Errorf("%d interests dropped, %d subscriptions left", dropped, table.Len())
	}
}
