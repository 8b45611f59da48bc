package multiraft

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/step"
)

// takeDrops ends a step, and returns the Drops among its disk operations.
func (s *server) takeDrops() []event.Op {
	s.flush()
	ops := s.out.Storage
	s.out.Storage = nil
	return slices.DeleteFunc(ops, func(op event.Op) bool { return op.Kind != event.Drop })
}

// completeDrop ends the only one of the drops with an error, or with nil, and returns what the server logs about it.
func (s *server) completeDrop(t *testing.T, drops []event.Op, err error) []event.LogLine {
	t.Helper()
	if len(drops) != 1 || drops[0].Group != meta.FirstGroup {
		t.Fatalf("the drops are %+v, want one for the stream", drops)
	}
	s.out.Logs = nil
	s.HandleCompletion(&event.Completion{Ticket: drops[0].Ticket, Kind: event.Drop, Group: drops[0].Group, Again: drops[0].Again, Err: err})
	s.flush()
	return s.out.Logs
}

// dropsAfter lets time pass, and returns the Drops that are repeated meanwhile. It discards the timers of other kinds.
func (s *server) dropsAfter(d time.Duration) []event.Op {
	s.step.Mono += int64(d)
	for timer, due := s.step.Timers.Pop(s.step.Mono); due; timer, due = s.step.Timers.Pop(s.step.Mono) {
		if timer.Kind == step.TimerDropRetry {
			s.HandleTimer(timer)
		}
	}
	return s.takeDrops()
}

func TestDropIsRepeatedUntilAPassingErrorEnds(t *testing.T) {
	for name, end := range map[string]func(*Groups, *Group){"deleted": (*Groups).deleteStream, "moved": dropByFate} {
		t.Run(name, func(t *testing.T) {
			s := withStream(t)
			end(s.Groups, s.byID[meta.FirstGroup])
			logs := s.completeDrop(t, s.takeDrops(), vfs.ErrExhausted)
			if len(logs) != 1 || logs[0].Level != event.Warn || !strings.Contains(logs[0].Text, "will keep trying") {
				t.Errorf("the first failure logs %v, want one warning", logs)
			}

			for _, err := range []error{vfs.ErrExhausted, vfs.ErrNoSpace, nil} {
				if early := s.dropsAfter(2*time.Second - 1); len(early) > 0 {
					t.Fatal("the drop is repeated in less than two seconds")
				}
				drops := s.dropsAfter(1)
				if logs := s.completeDrop(t, drops, err); len(logs) > 0 || !drops[0].Again {
					t.Errorf("the attempt that ends with %v logs %v, and its Again is %t", err, logs, drops[0].Again)
				}
			}
			if len(s.dropsAfter(time.Minute)) > 0 {
				t.Error("the drop is repeated after the files have gone")
			}
		})
	}
}

func TestDropIsNotRepeatedAfterALastingError(t *testing.T) {
	for _, passingFirst := range []bool{false, true} {
		s := withStream(t)
		s.deleteStream(s.byID[meta.FirstGroup])
		drops := s.takeDrops()
		if passingFirst {
			s.completeDrop(t, drops, vfs.ErrExhausted)
			drops = s.dropsAfter(dropRetryInterval)
		}

		logs := s.completeDrop(t, drops, vfs.ErrIO)
		if len(logs) != 1 || logs[0].Level != event.Error || !strings.Contains(logs[0].Text, vfs.ErrIO.Error()) {
			t.Errorf("after a passing error %t: the failure logs %v, want one error with its cause", passingFirst, logs)
		}
		if len(s.dropsAfter(time.Minute)) > 0 {
			t.Errorf("after a passing error %t: the drop is repeated", passingFirst)
		}
	}
}

func TestDropIsNotRepeatedForAReplicaThatIsBack(t *testing.T) {
	s := withStream(t)
	g := s.byID[meta.FirstGroup]
	s.dropReplica(g, s.fateOf(g))
	s.completeDrop(t, s.takeDrops(), vfs.ErrExhausted)

	s.startLocalReplica(g)
	if g.life.state != groupRunning {
		t.Fatalf("the group is in state %v, want running", g.life.state)
	}
	if len(s.dropsAfter(time.Minute)) > 0 {
		t.Error("the files of the new replica are dropped")
	}
}

// A replay that misses the digest of the last stop does not prove that the log is wrong. The release that replays it may be.
func TestReplacedReplicaIsSetAsideIfItsReplayWasRefused(t *testing.T) {
	initial, err := initialStateOf(withStream(t).byID[meta.FirstGroup].Entry, serverID(0), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, refused := range []bool{true, false} {
		found := event.Group{ID: meta.FirstGroup, NextBlock: 1, Log: wal.Group{
			ID: meta.FirstGroup, Meta: initial.metadata, HardState: wal.HardState{Term: 1, Commit: 1}, HasHardState: true,
			Entries: []wal.Entry{{Term: 1, Index: 1}},
		}}
		if refused {
			found.AtStop = event.StateDigest{Replica: initial.replica, Index: 1, Term: 1, Digest: 12345}
		}
		s, g := catchingUp(t, found)
		if !refused {
			s.repairs.Fence(g.ID, wal.ErrCorrupt)
		}
		if g.life.state != groupFenced {
			t.Fatalf("refused %t: the group is in state %v, want fenced", refused, g.life.state)
		}

		g.Entry.Replicas = []meta.Replica{{ID: 98, Server: serverID(0)}, {ID: 99, Server: serverID(1)}}
		s.applyPlacement(g, g.Entry)
		drops := s.takeDrops()
		if len(drops) != 1 {
			t.Fatalf("refused %t: the drops are %+v, want one", refused, drops)
		}
		if kept := len(drops[0].Asides) > 0; kept != refused || drops[0].Reap == refused {
			t.Errorf("refused %t: the files are set aside: %t; they are deleted: %t", refused, kept, drops[0].Reap)
		}
		if g.life.state != groupRunning || g.replayErr != nil {
			t.Errorf("refused %t: the new replica is %v, with the error %v", refused, g.life.state, g.replayErr)
		}
	}
}

func dropByFate(gs *Groups, g *Group) { gs.dropReplica(g, gs.fateOf(g)) }
