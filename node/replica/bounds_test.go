package replica

import (
	"slices"
	"testing"

	"weir/node/event"
	"weir/spec/gate"
)

func TestPendingReadsAroundTheirBound(t *testing.T) {
	gate.Only(t, "builds a large state")

	w, h := newLeaseWorld(t)
	w.lead(h, 1)
	for _, id := range []uint64{1, 2, 1, 2} { // the leader and a follower, each again once its reads have ended
		r := w.replicas[id]
		var refused []int
		answered := 0
		for i := range ReadsMax + 1 {
			r.Reads.ReadQuorum(func(ok bool) {
				if ok {
					answered++
				} else {
					refused = append(refused, i)
				}
			})
		}
		if answered != 0 || !slices.Equal(refused, []int{ReadsMax}) {
			t.Fatalf("replica %d at once answers %d reads and refuses %d", id, answered, len(refused))
		}
		r.Flush(event.Time{Mono: 1}, h)
		if w.carry(h); answered != ReadsMax || len(refused) != 1 || r.Reads.unassigned != 0 {
			t.Fatalf("replica %d answers %d reads and refuses %d; %d wait for a round", id, answered, len(refused), r.Reads.unassigned)
		}
	}
}
