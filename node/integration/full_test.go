package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/multiraft"
	"weir/node/storage"
	"weir/spec/gate"
)

// TestAFollowerWithAFullDiskComesBackByItself fills a follower's disk while its leader accepts messages. The follower reports it, accepts
// no more than it can keep in memory, or with a reserve on the disk, and catches up once there is space again.
func TestAFollowerWithAFullDiskComesBackByItself(t *testing.T) {
	gate.Only(t, "fills a disk")

	t.Run("without a reserve", func(t *testing.T) {
		const most = multiraft.StalledBytesMax
		fillFollower(t, 0, "no space left on device; writes are rejected until disk space is freed", most/2, most+2*most/8)
	})
	t.Run("with one", func(t *testing.T) { fillFollower(t, 256<<10, "purges and deletes still work", 0, 0) })
}

// fillFollower expects the follower to report trouble, and to keep between least and most bytes in memory.
func fillFollower(t *testing.T, reserve int64, trouble string, least, most uint64) {
	c := newClusterOf(t, 3, func(config *engine.Config) {
		config.JetStream.BlockBytes, config.JetStream.CheckpointBytes = 1<<20, 1<<20
	})
	for i, r := range c.rigs {
		c.kill(i)
		r.storage = storage.Options{ReserveBytes: reserve / 2, LogReserveBytes: reserve, Log: wal.Options{SegmentBytes: 1 << 20}}
		c.restart(i)
	}
	c.run(60)
	c.create("S", 3)
	c.run(60)
	leader := int(c.leaderOf("S")[1] - '1')
	r := c.rigs[(leader+1)%3]
	r.disk.SetCapacity(r.disk.Used() + 2<<20)
	const messages, size = 300, 100 << 10 // more than is kept in memory
	for i := range messages {
		if got := c.request(leader, "S", strings.Repeat("x", size)); !strings.Contains(got, fmt.Sprintf(`"seq":%d`, i+1)) {
			t.Fatalf("publish %d: %s", i+1, got)
		}
	}
	c.run(50)
	if got := r.health(); !strings.Contains(got, trouble) {
		t.Errorf("the server whose disk is full says %s", got)
	}
	own := r.replica(meta.FirstGroup)
	if kept := (own.LastIndex() - own.Applied().Index) * size; kept > most || kept < least {
		t.Errorf("it keeps %d bytes in memory", kept)
	}
	r.disk.SetCapacity(0)
	c.run(600)
	if got := r.health(); got != healthy {
		t.Errorf("once there is space it says %s", got)
	}
	other := c.rigs[leader].replica(meta.FirstGroup)
	if own = r.replica(meta.FirstGroup); own.Applied() != other.Applied() || own.Machine().Digest() != other.Machine().Digest() {
		t.Errorf("it has applied %v, the leader %v", own.Applied(), other.Applied())
	}
}

// A follower with a full disk still answers appends without entries. That must not make its leader send the whole backlog again and again.
func TestAFollowerWithAFullDiskIsNotFlooded(t *testing.T) {
	gate.Only(t, "fills a disk")

	c := newClusterOf(t, 3, func(config *engine.Config) {
		config.JetStream.BlockBytes, config.JetStream.CheckpointBytes = 1<<20, 64<<20
	})
	for i, r := range c.rigs {
		c.kill(i)
		r.storage = storage.Options{ReserveBytes: 128 << 10, LogReserveBytes: 256 << 10, Log: wal.Options{SegmentBytes: 1 << 20}}
		c.restart(i)
	}
	c.run(60)
	c.create("S", 3)
	c.run(60)

	leader := int(c.leaderOf("S")[1] - '1')
	follower := c.rigs[(leader+1)%3]
	follower.disk.SetCapacity(follower.disk.Used() + 1<<20)
	for i := range 60 {
		c.expect(leader, "S", strings.Repeat("x", 100<<10), fmt.Sprintf(`"seq":%d`, i+1))
	}
	c.run(5)

	c.sentBytes = 0
	c.run(10)
	if c.sentBytes > 11<<20 {
		t.Errorf("ten heartbeats bring %d bytes, want at most one append each", c.sentBytes)
	}

	follower.disk.SetCapacity(0)
	c.run(600)
	if got, want := follower.replica(meta.FirstGroup).Applied(), c.rigs[leader].replica(meta.FirstGroup).Applied(); got != want {
		t.Errorf("once there is space it has applied %v, the leader %v", got, want)
	}
}

// The follower's own blocks have taken the last byte. If it lags by less than the leader keeps of its log, Raft alone offers no snapshot.
func TestAFollowerWithAFullDiskComesBackAfterAPurge(t *testing.T) {
	gate.Only(t, "fills a disk")

	for name, test := range map[string]struct {
		logTailBytes int
		purge        string
	}{
		"far behind":                   {logTailBytes: 256 << 10},
		"far behind, keeping some":     {logTailBytes: 256 << 10, purge: `{"keep":10}`},
		"within the log":               {},
		"within the log, keeping some": {purge: `{"keep":10}`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, 3, func(config *engine.Config) {
				config.JetStream.BlockBytes, config.JetStream.CheckpointBytes = 256<<10, 256<<10
				config.Cluster.LogTailBytes = test.logTailBytes
			})
			for i, r := range c.rigs {
				c.kill(i)
				r.storage = storage.Options{
					ReserveBytes: 64 << 10, LogReserveBytes: 64 << 10, SnapshotReserveBytes: 64 << 10, Log: wal.Options{SegmentBytes: 256 << 10},
				}
				c.restart(i)
			}
			c.run(60)
			c.create("S", 3)
			c.run(60)
			leader := int(c.leaderOf("S")[1] - '1')
			r := c.rigs[(leader+1)%3]
			r.disk.SetCapacity(r.disk.Used() + 3<<20)
			for range 300 {
				c.request(leader, "S", strings.Repeat("x", 20<<10))
			}
			c.run(200)
			r.disk.SetCapacity(r.disk.Used())

			if got := c.request(leader, "$JS.API.STREAM.PURGE.S", test.purge); !strings.Contains(got, `"success":true`) {
				t.Fatal(got)
			}
			c.run(900)
			own, other := r.replica(meta.FirstGroup), c.rigs[leader].replica(meta.FirstGroup)
			if own.Applied() != other.Applied() || own.Machine().Digest() != other.Machine().Digest() {
				t.Errorf("it has applied %v, the leader %v", own.Applied(), other.Applied())
			}
			if got := r.health(); got != healthy {
				t.Errorf("after the purge it says %s", got)
			}
		})
	}
}
