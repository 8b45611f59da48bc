package snap

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/event"
	"weir/spec/ident"
)

// offerSeven has server 2 fetch groups 1 to 4, while 5 to 7 wait. Server 3 has offered group 6, server 1 the others.
func offerSeven(w *fakeWorld) *Transfers {
	x := w.servers[1].transfers
	for i, from := range []ident.Server{1, 1, 1, 1, 1, 3, 1} {
		x.Offered(ident.Group(i+1), from, &pb.Message{})
	}
	return x
}

// finishFirst lets the oldest fetch of server 2 succeed.
func finishFirst(w *fakeWorld) {
	s := w.servers[1]
	r := s.transfers.receivings[0]
	s.replicas[r.group] = &fakeReplica{fakeServer: s}
	s.transfers.installed(r, &event.Completion{Installed: &event.Group{}})
}

// TestOffersBeyondTheLimitWaitForTheirTurn offers more snapshots than are fetched at a time, and notes the order in which they are fetched.
func TestOffersBeyondTheLimitWaitForTheirTurn(t *testing.T) {
	type fetch struct {
		Group ident.Group
		From  ident.Server
	}
	for name, c := range map[string]struct {
		meanwhile func(*fakeWorld, *Transfers)
		want      []fetch
	}{
		"in order": {func(*fakeWorld, *Transfers) {}, []fetch{{5, 1}, {6, 3}, {7, 1}}},
		"offered by a new leader": {
			func(_ *fakeWorld, x *Transfers) { x.Offered(5, 3, &pb.Message{}) }, []fetch{{5, 3}, {6, 3}, {7, 1}},
		},
		"catalog first": {
			func(_ *fakeWorld, x *Transfers) { x.Offered(catalog, 1, &pb.Message{}) }, []fetch{{catalog, 1}, {5, 1}, {6, 3}, {7, 1}},
		},
		"replica retired": {func(_ *fakeWorld, x *Transfers) { x.Forget(5) }, []fetch{{6, 3}, {7, 1}}},
		"sender lost":     {func(_ *fakeWorld, x *Transfers) { x.Lost(3) }, []fetch{{5, 1}, {7, 1}}},
		"suspended":       {func(_ *fakeWorld, x *Transfers) { x.Suspend(6, 1e9) }, []fetch{{5, 1}, {7, 1}}},
		"only one is still offered": {func(w *fakeWorld, x *Transfers) {
			w.setNow(w.now + offerElections*x.electionNanos)
			x.Offered(7, 1, &pb.Message{})
		}, []fetch{{7, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			x := offerSeven(w)
			c.meanwhile(w, x)
			var got []fetch
			for len(x.receivings) > 0 {
				if len(x.receivings) > ReceivingsMax {
					t.Fatalf("%d snapshots are fetched at a time", len(x.receivings))
				}
				r := x.receivings[0]
				got = append(got, fetch{r.group, r.from})
				finishFirst(w)
			}
			if diff := cmp.Diff(append([]fetch{{1, 1}, {2, 1}, {3, 1}, {4, 1}}, c.want...), got); diff != "" {
				t.Errorf("fetched (-want +got):\n%s", diff)
			}
			if len(x.offers.order)+len(x.offers.latest) > 0 {
				t.Errorf("offers are left: %+v", x.offers)
			}
		})
	}
}

func TestRepairDoesNotWaitForQueuedOffers(t *testing.T) {
	w := newWorld()
	x := offerSeven(w)
	finishFirst(w)
	x.Repair(8, 1)
	if r := x.receivingOf(8); r == nil || !r.repair {
		t.Errorf("the repair has not begun: %+v", r)
	}
}

func TestFailedFetchesDoNotLeadToOthers(t *testing.T) {
	x := offerSeven(newWorld())
	for range ReceivingsMax {
		r := x.receivings[0]
		r.failures = failuresMax
		x.retry(r, errorNamed("io"))
	}
	if len(x.receivings) > 0 {
		t.Errorf("group %d is fetched at once", x.receivings[0].group)
	}
}
