package integration

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"weir/model/meta"
	"weir/model/stream"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// laggingKeys make a state that a server under smallLimit drops before it loads a snapshot.
const laggingKeys = 1000

// withLongKeys returns a cluster with many long keys in the stream S.
func withLongKeys(t *testing.T, limit int64) (c *cluster, leader, follower int) {
	c = newClusterOf(t, 3, func(config *engine.Config) { config.MemoryBytes, config.Cluster.LogTailBytes = limit, 8<<10 })
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["key.*"],"num_replicas":3}`, "did_create")
	leader = int(c.leaderOf("S")[1] - '1')
	follower = (leader + 1) % 3
	c.exchange(leader, func(r *rig, id ident.Conn) {
		for i := range laggingKeys {
			r.pub(id, fmt.Sprintf("key.%0200d", i), "", "v")
		}
		r.pub(id, "key.last", "_INBOX.q.1", "v")
	})
	c.run(5)
	return c, leader, follower
}

// lagBehind is withLongKeys with a follower that is down and will need a snapshot.
func lagBehind(t *testing.T, limit int64) (c *cluster, leader, follower int) {
	c, leader, follower = withLongKeys(t, limit)
	c.kill(follower)
	for range 5 {
		c.expect(leader, "key.last", strings.Repeat("x", 20<<10), `"seq"`)
	}
	c.run(300) // the leader writes a checkpoint, and forgets the entries before it
	return c, leader, follower
}

func (r *rig) firstStream() *stream.Machine {
	return r.replica(meta.FirstGroup).Machine().(*stream.Machine)
}

// onSubmit calls do whenever the server hands an operation of a kind to its storage.
func (r *rig) onSubmit(kind event.OpKind, do func()) {
	earlier := r.submitted
	r.submitted = func(ops []event.Op) {
		if earlier != nil {
			earlier(ops)
		}
		if slices.ContainsFunc(ops, func(op event.Op) bool { return op.Kind == kind && op.Group == meta.FirstGroup }) {
			do()
		}
	}
}

func (c *cluster) expectCaughtUp(leader, follower int) {
	c.t.Helper()
	own, wanted := c.rigs[follower].firstStream(), c.rigs[leader].firstStream()
	if own.IsOutline() || own.Digest() != wanted.Digest() {
		c.t.Fatalf("the follower has %+v, the leader %+v", own.State(), wanted.State())
	}
}

func TestFollowerUnderALimitDropsItsStateBeforeItLoadsASnapshot(t *testing.T) {
	for _, limit := range []int64{0, smallLimit} {
		c, leader, follower := lagBehind(t, limit)
		r := c.rigs[follower]
		var old weak.Pointer[stream.Machine]
		var digest, bytes uint64
		installs := 0
		r.onSubmit(event.Stage, func() {
			m := r.firstStream()
			old, digest, bytes = weak.Make(m), m.Digest(), m.Bytes()
		})
		r.onSubmit(event.Install, func() {
			installs++
			runtime.GC()
			if dropped := old.Value() == nil; dropped != (limit > 0) {
				t.Errorf("under a limit of %d, the old state is dropped: %v", limit, dropped)
			}
			if m := r.firstStream(); m.Digest() != digest || m.Bytes() != bytes || m.State().Msgs != laggingKeys+1 {
				t.Errorf("during the installation the follower shows %+v", m.State())
			}
		})

		c.restart(follower)
		c.run(100)
		if c.expectCaughtUp(leader, follower); installs != 1 {
			t.Errorf("%d snapshots were installed", installs)
		}
	}
}

func TestDroppedStateIsLoadedAgainIfTheSnapshotFails(t *testing.T) {
	c, leader, follower := lagBehind(t, smallLimit)
	r := c.rigs[follower]
	installs, reloaded := 0, false
	r.onSubmit(event.Install, func() {
		if installs++; installs == 1 {
			damageGroup(t, r, "/sections")
		}
	})
	r.onSubmit(event.Stage, func() {
		if m := r.firstStream(); installs == 1 {
			reloaded = !m.IsOutline() && m.CountFrom("key.*", 1) == laggingKeys+1
		}
	})

	c.restart(follower)
	c.run(300)
	if !reloaded {
		t.Errorf("the follower has not got its messages back; %d installations have begun", installs)
	}
	c.expectCaughtUp(leader, follower)
}

func TestReplicaThatCanLoadNeitherStateIsReplaced(t *testing.T) {
	c, leader, follower := lagBehind(t, smallLimit)
	r := c.rigs[follower]
	var log strings.Builder
	r.logged = func(line event.LogLine) { log.WriteString(line.Text + "\n") }
	installs := 0
	r.onSubmit(event.Install, func() {
		if installs++; installs == 1 {
			damageGroup(t, r, "/sections")
			damageGroup(t, r, "groups/10/checkpoint")
		}
	})

	c.restart(follower)
	c.run(600)
	if !strings.Contains(log.String(), "its own checkpoint could not be loaded again") {
		t.Errorf("the log says:\n%s", &log)
	}
	c.expectCaughtUp(leader, follower)
}

// The state in memory is the only sound one that the follower has, and the majority needs the follower.
func TestFollowerWithACorruptCheckpointSurvivesAFailedRepair(t *testing.T) {
	c, leader, follower := withLongKeys(t, smallLimit)
	c.run(300) // the idle stream gets a checkpoint
	c.kill((leader + 2) % 3)

	r := c.rigs[follower]
	var log strings.Builder
	r.logged = func(line event.LogLine) { log.WriteString(line.Text + "\n") }
	installs := 0
	r.onSubmit(event.Install, func() {
		if !r.firstStream().IsOutline() {
			t.Error("the follower keeps its state during the installation")
		}
		if installs++; installs == 1 {
			damageGroup(t, r, "/sections")
		}
	})

	damageGroup(t, r, "groups/10/checkpoint")
	for ticks := 0; !strings.Contains(log.String(), "has been repaired"); ticks++ {
		if c.run(1); ticks == 2000 || strings.Contains(log.String(), "is stopped") {
			t.Fatalf("after %d installations the log says:\n%s", installs, &log)
		}
	}
	if installs < 2 {
		t.Error("no installation has failed")
	}
	c.expect(leader, "key.last", "v", `"seq"`)
}
