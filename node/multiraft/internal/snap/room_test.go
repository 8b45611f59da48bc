package snap

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/vfs"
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
