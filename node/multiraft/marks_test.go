package multiraft

import (
	"slices"
	"testing"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/replica"
)

func TestOnlyADivergedLogLeavesAMarkForTheNextProcess(t *testing.T) {
	for why, want := range map[error]bool{replica.ErrLogDiverged: true, wal.ErrCorrupt: false} {
		s, g := oldReplica{}.restart(t, oldID)
		s.repairs.Fence(g.ID, why)
		s.carryOut()
		if got := marksIn(&event.Group{Log: wal.Group{Meta: g.Replica.Meta()}}).Diverged; got != want {
			t.Errorf("after %q, the log has the mark: %t, want %t", why, got, want)
		}
	}
}

func TestMalformedMetadataHasNoMarks(t *testing.T) {
	found := &event.Group{Log: wal.Group{Meta: []byte(`{"marks":{"hollowed_for":7},"replica":"x"}`)}}
	if got := marksIn(found); got != (Marks{}) {
		t.Errorf("the marks are %+v, want none", got)
	}
}

// What follows a mark frees blocks or asks for a replacement, and must not hit the next replica.
func TestMarkOfAReplicaThatHasEndedHasNoSequel(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*server, *Group)
		want      bool
	}{
		"running":  {func(*server, *Group) {}, true},
		"deleted":  {(*server).deleteStream, false},
		"replaced": {(*server).replace, false},
	} {
		s, g := following(t, Marks{})
		called := false
		snapEnv{s.Groups}.MarkHollow(g.ID, 7, func() { called = true })
		c.meanwhile(s, g)
		if s.carryOut(); called != c.want {
			t.Errorf("%s: the callback has run: %t, want %t", name, called, c.want)
		}
	}
}

func TestBlocksThatWereFreedForASnapshotAreNotRead(t *testing.T) {
	hollow := Marks{HollowedFor: 100}
	leader := withStream(t)
	leader.byID[meta.FirstGroup].marks.Marks = hollow
	follower, _ := following(t, hollow)
	caughtUp, _ := following(t, Marks{HollowedFor: 1})

	// A leader gets no snapshot, so what it has freed is really missing.
	for name, s := range map[string]*server{"leader": leader, "follower": follower, "follower that has caught up": caughtUp} {
		g, want := s.byID[meta.FirstGroup], s != follower
		if got := s.HasSoundReplica(g); got != want {
			t.Errorf("%s: the replica is sound: %t, want %t", name, got, want)
		}
		if got := (repairEnv{s.Groups}).Verifiable(g.ID); got != want {
			t.Errorf("%s: the blocks may be verified: %t, want %t", name, got, want)
		}

		g.Index.Append(msgstore.Msg{Seq: 1})
		g.Index.Append(msgstore.Msg{Seq: 2, Payload: make([]byte, 1000)})
		g.Index.SealTail()
		g.Index.TakeWrites(nil)
		g.Index.Forget(2)
		s.checkpointer.scheduleRewrite(g)
		s.carryOut()
		if got := slices.ContainsFunc(s.done, func(op event.Op) bool { return op.Kind == event.Rewrite }); got != want {
			t.Errorf("%s: a block that is mostly empty is copied: %t, want %t", name, got, want)
		}
	}
}

// A start that fails after it has read the marks leaves them and an index, but no replica.
func TestReplicaThatCouldNotStartLacksNoRemovedMessages(t *testing.T) {
	commitBeyondTheLog := func(found *event.Group) { found.Log.HardState.Commit = 2 }
	_, g := oldReplica{marks: Marks{HollowedFor: 100}, change: commitBeyondTheLog}.restart(t, oldID)
	if g.life.state != groupUnstartable || g.lacksRemoved() {
		t.Errorf("the group is %v; it lacks removed messages: %t", g.life.state, g.lacksRemoved())
	}
}
