package multiraft

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/meta"
	"weir/node/internal/peers"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// following returns a server with a current catalog, whose replica oldID has the given marks and follows streamLeader.
func following(t *testing.T, marks Marks) (*server, *Group) {
	t.Helper()
	s, g := oldReplica{marks: marks}.restart(t, oldID)
	s.status.catalog = catalogCurrent
	s.receiveStreamEntry(t, g)
	s.carryOut()
	return s, g
}

// receiveStreamEntry hands the replica an empty, committed entry from streamLeader.
func (s *server) receiveStreamEntry(t *testing.T, g *Group) {
	t.Helper()
	term, last := uint64(1), g.Replica.LastIndex()
	m := raftwire.AppendMessage(nil, &pb.Message{
		Type: pb.MsgApp.Enum(), From: new(streamLeader.ID), To: new(g.Replica.ID()), Term: &term, LogTerm: &term, Index: &last,
		Entries: []*pb.Entry{{Term: &term, Index: new(last + 1)}}, Commit: new(last + 1),
	})
	if err := s.receiveMessage(&peers.Peer{ID: streamLeader.Server}, &peerwire.Frame{Group: g.ID, Payload: m}); err != nil {
		t.Fatal(err)
	}
}

// hasProposed reports whether the server has forwarded a command of a kind to the catalog's leader.
func (s *server) hasProposed(t *testing.T, kind command.Kind) bool {
	t.Helper()
	for _, out := range s.out.Peers {
		for rest := out.Frames; len(rest) > 0; {
			var f peerwire.Frame
			frame, after, err := peerwire.Split(rest)
			if err != nil || peerwire.Parse(frame, &f) != nil {
				t.Fatalf("the frames %x are malformed", rest)
			}
			if c, err := command.Parse(f.Payload); f.Kind == peerwire.Propose && err == nil && c.Kind == kind {
				return true
			}
			rest = after
		}
	}
	return false
}

func TestOnlyAnOrdinaryFollowerMayGiveUpItsReplica(t *testing.T) {
	if s, g := following(t, Marks{}); !(snapEnv{s.Groups}).MayGiveUp(g.ID) || (snapEnv{s.Groups}).MayGiveUp(CatalogID) {
		t.Error("a follower may not give up its replica of a stream, or may give up that of the catalog")
	}

	for name, change := range map[string]func(*server, *Group){
		"the catalog is stale": func(s *server, _ *Group) { s.status.catalog = catalogCatchingUp },
		"the replica is leaving": func(_ *server, g *Group) {
			g.Entry.Former = []meta.Replica{g.Entry.Replicas[0]}
			g.Entry.Replicas[0] = meta.Replica{ID: newID, Server: serverID(2)}
		},
		"the replica has been replaced": func(_ *server, g *Group) { g.Entry.Replicas = placedAs(newID) },
		"the other replica is leaving": func(_ *server, g *Group) {
			g.Entry.Replicas, g.Entry.Former = g.Entry.Replicas[:1], g.Entry.Replicas[1:]
			g.Entry.Placement++
		},
		"the replica is stopped":           func(s *server, g *Group) { s.repairs.Fence(g.ID, wal.ErrCorrupt) },
		"the replica would be quarantined": func(s *server, _ *Group) { s.volumes.SetForked(true) },
	} {
		s, g := following(t, Marks{})
		if change(s, g); (snapEnv{s.Groups}).MayGiveUp(g.ID) {
			t.Errorf("the replica may be given up although %s", name)
		}
	}
}

// The leader has vouched only for the entries that the replica had at that time.
func TestReplicaIsNotGivenUpIfItGoesOnWhileTheMarkIsWritten(t *testing.T) {
	for _, goesOn := range []bool{false, true} {
		s, g := following(t, Marks{})
		s.hear(peerwire.Hello{ID: catalogLeader.Server, Name: "n1", JetStream: true})
		snapEnv{s.Groups}.GiveUp(g.ID)
		if goesOn {
			s.receiveStreamEntry(t, g)
		}
		s.carryOut()
		if asked := s.hasProposed(t, command.PlaceStream); asked == goesOn {
			t.Errorf("goes on %t: the server has asked for a new replica: %t", goesOn, asked)
		}
	}
}

// A follower deletes its replica if the leader commits an entry, so that commit must prove an ordinary majority.
func TestOnlyALeaderOutsideARescueAwaitsACommit(t *testing.T) {
	if s, g := following(t, Marks{}); (snapEnv{s.Groups}).AwaitCommit(g.ID) {
		t.Error("a follower awaits a commit")
	}

	s := withStream(t)
	s.byID[meta.FirstGroup].Replica.Rescue.Begin([]ident.Server{s.config.Server})
	if (snapEnv{s.Groups}).AwaitCommit(meta.FirstGroup) {
		t.Error("a leader awaits a commit during a rescue")
	}
}

func TestLeaderProposesATickOnlyIfItsStreamHasNothingToCommit(t *testing.T) {
	for id, want := range map[ident.Group]uint64{CatalogID: 0, meta.FirstGroup: 1} {
		s := withStream(t)
		r := s.byID[id].Replica
		before := r.LastIndex()
		for range 2 {
			if !(snapEnv{s.Groups}).AwaitCommit(id) {
				t.Errorf("the leader of group %d awaits no commit", id)
			}
			s.flush() // the first tick is in the log then, but not committed
		}
		if s.carryOut(); r.LastIndex()-before != want {
			t.Errorf("the leader of group %d has proposed %d entries, want %d", id, r.LastIndex()-before, want)
		}
	}
}
