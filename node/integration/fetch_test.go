package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/engine"
	"weir/node/event"
)

// TestASnapshotThatDoesNotFitIsNotFetchedAllTheTime lets a follower fall behind the trimmed log, and leaves it no disk space for the
// snapshot.
func TestASnapshotThatDoesNotFitIsNotFetchedAllTheTime(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) {
		config.JetStream.BlockBytes, config.JetStream.CheckpointBytes, config.Cluster.LogTailBytes = 4<<10, 8<<10, 8<<10
	})
	c.create("S", 3)
	gone := (int(c.leaderOf("S")[1]-'1') + 1) % 3
	c.kill(gone)
	for i := range 100 {
		if got := c.request((gone+1)%3, "S", strings.Repeat("x", 1000)); !strings.Contains(got, `"seq":`) {
			t.Fatalf("publish %d: %s", i, got)
		}
	}
	c.run(100)
	r := c.rigs[gone]
	failed := 0
	r.logged = func(line event.LogLine) {
		if strings.Contains(line.Text, "cannot be installed") {
			failed++
		}
	}
	r.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/groups", Err: vfs.ErrNoSpace})
	c.restart(gone)
	c.run(400)
	if failed == 0 || failed > 12 {
		t.Errorf("in 40 seconds it fails %d times", failed)
	}
	r.disk.Heal()
	c.run(200)
	got := c.request((gone+1)%3, "$JS.API.STREAM.INFO.S", "")
	if !strings.Contains(got, fmt.Sprintf(`"name":"n%d","current":true`, gone+1)) {
		t.Errorf("with space again: %s", got)
	}
}

// TestEmptyServerFetchesOneSnapshotAfterAnother replaces a server of many streams. It fetches a few snapshots at a time, and does not wait
// for the leaders to repeat their offers of the others, which they do every 20 ticks.
func TestEmptyServerFetchesOneSnapshotAfterAnother(t *testing.T) {
	const streams, empty, ticks = 40, 2, 80
	c := newCluster(t, 3)
	for i := range streams {
		name := fmt.Sprint("S", i)
		c.create(name, 3)
		if got := c.request(0, name, "x"); !strings.Contains(got, `"seq":1`) {
			t.Fatalf("publish to %s: %s", name, got)
		}
	}
	c.kill(empty)
	r := c.rigs[empty]
	r.disk = memfs.New(memfs.Options{})
	r.config.Seed += 100 // as every start draws another
	c.restart(empty)
	c.run(ticks)
	if got := r.health(); got != healthy || len(replicaIDs(r)) != streams+1 {
		t.Errorf("after %d ticks it has %d replicas: %s", ticks, len(replicaIDs(r)), got)
	}
}
