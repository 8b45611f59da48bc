package snap

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/snapshot"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// offerAfter lets time pass, offers server 2 a snapshot, and reports whether it has asked for the block.
func (w *fakeWorld) offerAfter(nanos int64) bool {
	w.tick(nanos)
	w.servers[0].transfers.Offer(7, 2, 2)
	w.servers[1].transfers.Offered(7, 1, &pb.Message{})
	w.deliver()
	return strings.Contains(w.show(), "2 asks 1 for part 1")
}

func TestSnapshotThatDoesNotFit(t *testing.T) {
	const backoff = diskBackoff * 1e9
	ends := map[string]func(*fakeServer) bool{
		"space is freed":             func(s *fakeServer) bool { s.cramped = false; return s.offerAfter(backoff) },
		"the file system compresses": func(s *fakeServer) bool { return s.offerAfter(shortageNanos) },
		"the log catches up":         func(s *fakeServer) bool { s.replicas[7].index = 100; return true },
		"the replica ends":           func(s *fakeServer) bool { s.transfers.Forget(7); return true },
		"the disk fails otherwise": func(s *fakeServer) bool {
			s.fails["part"] = slices.Repeat([]error{vfs.ErrIO}, failuresMax)
			return s.offerAfter(shortageNanos)
		},
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			leader, s := w.servers[0], w.servers[1]
			leader.replicas[7] = &fakeReplica{fakeServer: leader, leader: 1, index: 100, parts: map[uint64]uint64{0: 50, 1: 9000}}
			s.replicas[7] = &fakeReplica{fakeServer: s, leader: 1, index: 5, staged: map[uint64]uint64{0: 50}}
			s.cramped, s.fails["part"] = true, slices.Repeat([]error{vfs.ErrNoSpace}, failuresMax)

			for attempt := range 3 {
				if fetched, needed := w.offerAfter(backoff), s.transfers.RoomNeeded(7); fetched != (attempt == 0) || needed != 9000 {
					t.Fatalf("attempt %d: fetched %v, needs %d bytes; want only the first to fetch, and 9000", attempt, fetched, needed)
				}
			}

			if s.discards != 1 {
				t.Errorf("the staged data was discarded %d times, want once", s.discards)
			}
			if !end(s) {
				t.Error("the block is not fetched")
			}
			if needed := s.transfers.RoomNeeded(7); needed != 0 {
				t.Errorf("%d bytes are still needed", needed)
			}
		})
	}
}

// afterFillingTheDisk returns a world in which a snapshot has not fitted beside the replica of server 2, but would fit without it.
func afterFillingTheDisk(t *testing.T) *fakeWorld {
	t.Helper()
	w := newWorld()
	leader, s := w.servers[0], w.servers[1]
	leader.replicas[7] = &fakeReplica{fakeServer: leader, leader: 1, index: 100, parts: map[uint64]uint64{0: 50, 1: 9000}}
	s.replicas[7] = &fakeReplica{fakeServer: s, leader: 1, index: 5, staged: map[uint64]uint64{0: 50}}
	s.cramped, s.fitsAlone, s.fails["part"] = true, true, slices.Repeat([]error{vfs.ErrNoSpace}, failuresMax)
	if !w.offerAfter(0) || s.givenUp != nil {
		t.Fatal("the first fetch is not tried beside the replica")
	}
	return w
}

// After a rollback, the previous release would take freed blocks for damage.
func TestRemovedBlocksAreFreedOnlyAfterTheUpgrade(t *testing.T) {
	for _, pinned := range []bool{true, false} {
		w := afterFillingTheDisk(t)
		s := w.servers[1]
		s.pinned, s.removed = pinned, 3
		if w.offerAfter(diskBackoff * 1e9); (s.removed > 0) != pinned {
			t.Errorf("pinned %t: %d of 3 removed blocks are left", pinned, s.removed)
		}
	}
}

func TestReplicaIsGivenUpOnlyIfAllConditionsHoldToTheEnd(t *testing.T) {
	cases := []struct {
		name string
		// before is called before the follower's second fetch, and meanwhile once the leader has confirmed its majority.
		before, meanwhile func(leader, follower *fakeServer)
		givesUp           bool
	}{
		{name: "all hold", givesUp: true},
		{name: "the leader reads for a long time", givesUp: true, meanwhile: func(_, s *fakeServer) {
			expired := s.transfers.shortages[7]
			expired.until = s.now
			s.transfers.shortages[7] = expired
		}},
		{name: "the upgrade is not finalized", before: func(_, s *fakeServer) { s.pinned = true }},
		{name: "it would not fit", before: func(_, s *fakeServer) { s.fitsAlone = false }},
		{name: "the disk fills up meanwhile", meanwhile: func(_, s *fakeServer) { s.fitsAlone = false }},
		{name: "there is no majority", before: func(l, _ *fakeServer) { l.outnumbered = true }},
		{name: "the majority is lost meanwhile", meanwhile: func(l, _ *fakeServer) { l.outnumbered = true }},
		{name: "a block is damaged", before: func(l, _ *fakeServer) { l.fails["verify"] = []error{snapshot.ErrCorrupt} }},
		{name: "the log catches up meanwhile", meanwhile: func(_, s *fakeServer) { s.replicas[7].index = 100 }},
		{name: "another stream counts on the room", before: func(_, s *fakeServer) {
			s.transfers.reserved = reservation{group: 8, until: s.now + IdleNanos}
		}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := afterFillingTheDisk(t)
			leader, s := w.servers[0], w.servers[1]
			if c.before != nil {
				c.before(leader, s)
			}
			w.offerAfter(diskBackoff * 1e9)
			leader.transfers.Tick()
			if c.meanwhile != nil {
				c.meanwhile(leader, s)
			}
			w.deliver()
			w.tick(2 * pollElections * 1e9)

			if got := slices.Equal(s.givenUp, []ident.Group{7}); got != c.givesUp {
				t.Errorf("the groups %v are given up, want that of the follower: %t", s.givenUp, c.givesUp)
			}
			if len(s.transfers.receivings)+leader.pins > 0 {
				t.Errorf("the transfer has not ended:\n%s", w.show())
			}
		})
	}
}
