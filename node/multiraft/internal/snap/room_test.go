package snap

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/snapshot"
	"weir/disk/vfs"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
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

func TestRemovedBlocksAreFreed(t *testing.T) {
	w := afterFillingTheDisk(t)
	s := w.servers[1]
	s.removed = 3
	if w.offerAfter(diskBackoff * 1e9); s.removed > 0 {
		t.Errorf("%d of 3 removed blocks are left", s.removed)
	}
}

func TestNoBlocksAreFreedForASnapshotThatTheReplicaHasPassed(t *testing.T) {
	w := afterFillingTheDisk(t)
	leader, s := w.servers[0], w.servers[1]
	s.removed = 3
	s.replicas[7].index, leader.replicas[7].saving = 60, 50
	if w.offerAfter(diskBackoff * 1e9); s.removed != 3 {
		t.Errorf("%d of 3 removed blocks are left", s.removed)
	}
}

func TestRepairMakesNoRoom(t *testing.T) {
	w := afterFillingTheDisk(t)
	s := w.servers[1]
	s.removed = 3
	w.tick(diskBackoff * 1e9)
	if s.transfers.Repair(7, 1); s.transfers.receivingOf(7) == nil {
		t.Fatal("the repair has not begun")
	}
	w.tick(2 * pollElections * 1e9)
	if s.removed != 3 || s.givenUp != nil {
		t.Errorf("%d of 3 removed blocks are left, and the groups %v are given up", s.removed, s.givenUp)
	}
}

// A restart would take freed blocks for damage unless the mark covers the manifest for which they were freed.
func TestBlocksAreFreedOnlyForTheManifestThatWasMarked(t *testing.T) {
	cases := []struct {
		name      string
		meanwhile func(s *fakeServer, r *receiving) // while the mark is being written
		frees     bool
	}{
		{name: "nothing changes", frees: true, meanwhile: func(*fakeServer, *receiving) {}},
		{name: "the session ends", meanwhile: func(s *fakeServer, _ *receiving) { s.transfers.Lost(1) }},
		{name: "a manifest is awaited", meanwhile: func(s *fakeServer, r *receiving) {
			s.servers[0].halted = true
			s.transfers.askManifest(r)
		}},
		{name: "a newer manifest arrives", meanwhile: func(s *fakeServer, r *receiving) {
			s.servers[0].replicas[7].index = 200
			s.transfers.askManifest(r)
		}},
		{name: "another leader uses the same pin", meanwhile: func(s *fakeServer, r *receiving) {
			former, next := s.servers[0].replicas[7], s.servers[2]
			former.leader = 3
			next.replicas[7] = &fakeReplica{fakeServer: next, leader: 3, index: 200, parts: former.parts}
			next.tickets = event.Ticket(r.pin - 1)
			s.transfers.Offered(7, 3, &pb.Message{})
		}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := afterFillingTheDisk(t)
			s := w.servers[1]
			s.removed, s.slowMarks = 3, true
			w.offerAfter(diskBackoff * 1e9)
			c.meanwhile(s, s.transfers.receivingOf(7))
			w.deliver()

			s.marks[0]()
			w.deliver()
			if freed := s.removed == 0; freed != c.frees {
				t.Errorf("the blocks are freed: %t, want %t", freed, c.frees)
			}
		})
	}
}

func TestReplicaIsGivenUpOnlyIfAllConditionsHoldToTheEnd(t *testing.T) {
	otherFetch := func(missing ...event.MissingPart) func(_, s *fakeServer) {
		return func(_, s *fakeServer) {
			s.transfers.receivings = append(s.transfers.receivings, &receiving{group: 8, from: 3, missing: missing, until: s.now + IdleNanos})
		}
	}
	reserveFor := func(group ident.Group) func(_, s *fakeServer) {
		return func(_, s *fakeServer) { s.transfers.reserved = reservation{group: group, until: s.now + IdleNanos} }
	}
	cases := []struct {
		name string
		// before is called before the follower's second fetch, and meanwhile once the leader has confirmed its majority. atLast is
		// called while the follower asks about the majority for the second time.
		before, meanwhile, atLast func(leader, follower *fakeServer)
		givesUp                   bool
	}{
		{name: "all hold", givesUp: true},
		{name: "the leader reads for a long time", givesUp: true, meanwhile: func(_, s *fakeServer) {
			expired := s.transfers.shortages[7]
			expired.until = s.now
			s.transfers.shortages[7] = expired
		}},
		{name: "it would not fit", before: func(_, s *fakeServer) { s.fitsAlone = false }},
		{name: "the disk fills up meanwhile", meanwhile: func(_, s *fakeServer) { s.fitsAlone = false }},
		{name: "there is no majority", before: func(l, _ *fakeServer) { l.outnumbered = true }},
		{name: "the majority is lost meanwhile", meanwhile: func(l, _ *fakeServer) { l.outnumbered = true }},
		{name: "a block is damaged", before: func(l, _ *fakeServer) { l.fails["verify"] = []error{snapshot.ErrCorrupt} }},
		{name: "the log catches up meanwhile", meanwhile: func(_, s *fakeServer) { s.replicas[7].index = 100 }},
		{name: "the log catches up at last", atLast: func(_, s *fakeServer) { s.replicas[7].index = 100 }},
		{name: "another stream counts on the room", before: reserveFor(8)},
		{name: "another stream takes the room at last", atLast: reserveFor(8)},
		{name: "an earlier request was lost", givesUp: true, before: reserveFor(7)},
		{name: "the catalog cannot replace it", before: func(_, s *fakeServer) { s.irreplaceable = true },
			meanwhile: func(_, s *fakeServer) { s.irreplaceable = false }},
		{name: "the catalog cannot replace it at last", atLast: func(_, s *fakeServer) { s.irreplaceable = true }},
		{name: "the leader commits after a rescue", before: func(l, _ *fakeServer) { l.rescued = true }},
		{name: "the leader is deposed at last", atLast: func(l, _ *fakeServer) { l.replicas[7].leader = 3 }},
		{name: "the leader is elected again at last", atLast: func(l, _ *fakeServer) { l.replicas[7].elections++ }},
		{name: "removed blocks cannot be freed", givesUp: true, before: func(_, s *fakeServer) { s.removed, s.cannotPunch = 3, true }},
		{name: "space is freed", before: func(_, s *fakeServer) { s.cramped = false }},
		{name: "the free space has misled a fetch", givesUp: true, before: func(_, s *fakeServer) {
			s.cramped, s.fails["part"] = false, slices.Repeat([]error{vfs.ErrNoSpace}, failuresMax)
			s.offerAfter(diskBackoff * 1e9)
		}},
		{name: "another fetch is writing blocks", before: otherFetch(event.MissingPart{Part: 1})},
		{name: "another fetch is writing its sections", givesUp: true, before: otherFetch(event.MissingPart{Part: event.SectionsPart})},
		{name: "another fetch is writing nothing", givesUp: true, before: otherFetch()},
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
			if c.atLast != nil {
				if r := s.transfers.receivingOf(7); r == nil || r.relief.state != confirming {
					t.Fatalf("the follower has not asked again:\n%s", w.show())
				}
				c.atLast(leader, s)
			}
			if w.tick(1e9); s.transfers.Receiving(7) != leader.outnumbered {
				t.Errorf("the follower still waits: %t, want that only without a majority", s.transfers.Receiving(7))
			}
			w.tick(2 * pollElections * 1e9)

			if got := slices.Equal(s.givenUp, []ident.Group{7}); got != c.givesUp {
				t.Errorf("the groups %v are given up, want that of the follower: %t", s.givenUp, c.givesUp)
			}
			if s.transfers.Receiving(7) || leader.pins > 0 {
				t.Errorf("the transfer has not ended:\n%s", w.show())
			}
		})
	}
}

// untilRelief offers server 2 a snapshot again, and stops once its fetch has sent the question of a state.
func (w *fakeWorld) untilRelief(t *testing.T, state reliefState) *receiving {
	t.Helper()
	w.offerAfter(diskBackoff * 1e9)
	r := w.servers[1].transfers.receivingOf(7)
	if r.relief.state != state {
		w.servers[0].transfers.Tick()
		w.deliverUntil(func() bool { return r.relief.state == state })
	}
	if r.relief.state != state {
		t.Fatalf("the fetch is %v, want %v", r.relief.state, state)
	}
	return r
}

func TestOnlyTheAwaitedAnswerBringsAReplicaCloserToBeingGivenUp(t *testing.T) {
	cases := []struct {
		name     string
		state    reliefState
		topic    []byte
		block    uint64
		otherPin bool
	}{
		{name: "a block instead of the majority", state: polling, topic: textVerify},
		{name: "the majority instead of a block", state: verifying, topic: textMajority},
		{name: "another block", state: verifying, topic: textVerify, block: 1},
		{name: "a block of another snapshot", state: verifying, topic: textVerify, otherPin: true},
		{name: "the majority for another snapshot", state: confirming, topic: textMajority, otherPin: true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := afterFillingTheDisk(t)
			s, r := w.servers[1], w.untilRelief(t, c.state)
			f := peerwire.Frame{Kind: peerwire.SnapPart, Group: 7, Token: r.pin, Topic: c.topic, OK: true}
			f.Snapshot.Offset = c.block
			if c.otherPin {
				f.Token--
			}

			before := r.relief
			if err := s.transfers.part(r, &f); err != nil || r.relief != before || s.givenUp != nil {
				t.Errorf("the fetch went from %+v to %+v, and the groups %v are given up: %v", before, r.relief, s.givenUp, err)
			}
		})
	}
}

func TestDamageThatALeaderFindsIsReportedUnlessItsReplicaHasEnded(t *testing.T) {
	for _, ended := range []bool{false, true} {
		w := afterFillingTheDisk(t)
		leader, s := w.servers[0], w.servers[1]
		w.untilRelief(t, verifying)
		leader.halted, leader.fails["verify"] = true, []error{snapshot.ErrCorrupt}
		w.deliver()
		if ended {
			delete(leader.replicas, 7)
		}
		leader.halted = false
		w.deliver()

		if story := w.show(); strings.Contains(story, "1 hears that its snapshot is damaged") == ended || s.transfers.Receiving(7) {
			t.Errorf("the replica has ended: %t\n%s", ended, story)
		}
	}
}

func TestRoomIsReservedUntilTheSuccessorHasItsSnapshot(t *testing.T) {
	w := afterFillingTheDisk(t)
	leader, s := w.servers[0], w.servers[1]
	leader.replicas[8] = &fakeReplica{fakeServer: leader, leader: 1, index: 100, parts: leader.replicas[7].parts}
	s.replicas[8] = &fakeReplica{fakeServer: s, leader: 1, index: 5, staged: map[uint64]uint64{0: 50}}
	offer := func(group ident.Group, wantGivenUp ...ident.Group) {
		t.Helper()
		leader.transfers.Offer(group, 2, 2)
		s.transfers.Offered(group, 1, &pb.Message{})
		w.deliver()
		if w.tick((2 + diskBackoff) * 1e9); !slices.Equal(s.givenUp, wantGivenUp) {
			t.Fatalf("the groups %v are given up, want %v:\n%s", s.givenUp, wantGivenUp, w.show())
		}
	}
	s.fails["part"] = slices.Repeat([]error{vfs.ErrNoSpace}, failuresMax)
	offer(8)
	offer(7, 7)
	offer(8, 7)

	s.cramped = false
	offer(7, 7)
	s.cramped = true
	offer(8, 7, 8)
}
