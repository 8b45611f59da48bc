package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/engine"
)

const healthy = `{"status":"ok"}`

// TestCheckpointWithoutSpaceIsNotCalledLost fails a stream's checkpoint, then the catalog's, for lack of space. The health report says that
// no data is lost, and clears once the checkpoint is written.
func TestCheckpointWithoutSpaceIsNotCalledLost(t *testing.T) {
	for _, what := range []string{"stream", "catalog"} {
		t.Run(what, func(t *testing.T) {
			c := newClusterOf(t, 1, func(config *engine.Config) { config.JetStream.CheckpointBytes = 4 << 10 })
			r := c.rigs[0]
			c.create("S", 1)
			r.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/groups", Err: vfs.ErrNoSpace})
			want := "JetStream stream '$G > S' write error: there is no space for a checkpoint"
			if what == "stream" {
				c.request(0, "S", strings.Repeat("x", 5<<10))
			} else {
				want = "JetStream meta layer write error: there is no space for a checkpoint"
				for i := range 20 {
					c.create(fmt.Sprint("T", i), 1)
				}
			}
			if got := r.health(); !strings.Contains(got, want) || !strings.Contains(got, "safe in the log") || strings.Contains(got, "recovered") {
				t.Errorf("without space: %s", got)
			}
			r.disk.Heal()
			c.run(400)
			if got := r.health(); got != healthy {
				t.Errorf("with space: %s", got)
			}
		})
	}
}

// TestDamagedMessagesAreReportedUntilTheyAreDeleted corrupts the messages of a stream with one replica.
func TestDamagedMessagesAreReportedUntilTheyAreDeleted(t *testing.T) {
	r := newRigAtRest(t)
	for _, name := range r.disk.Files("data/groups") {
		if strings.HasSuffix(name, ".blk") {
			if err := r.disk.Damage(name, memfs.RotNoise, 4<<10); err != nil {
				t.Fatal(err)
			}
		}
	}
	r.get(1, "S", "1")
	if got := r.health(); !strings.Contains(got, "JetStream stream '$G > S' has damaged data") || !strings.Contains(got, "delete or purge") {
		t.Errorf("with damaged messages: %s", got)
	}
	r.pub(1, "$JS.API.STREAM.PURGE.S", "in.x", "")
	for range 10 {
		r.sleep(10e9)
	}
	if got := r.health(); got != healthy {
		t.Errorf("without them: %s", got)
	}
}

// TestDamageIsReportedWhileOtherMessagesAreRead corrupts one message and reads another one from disk.
func TestDamageIsReportedWhileOtherMessagesAreRead(t *testing.T) {
	r := newRigAtRest(t)
	for _, name := range r.disk.Files("data/groups") {
		if strings.HasSuffix(name, ".blk") {
			if err := r.disk.Damage(name, memfs.RotNoise, 4<<10); err != nil {
				t.Fatal(err)
			}
		}
	}
	r.pub(1, "s", "", strings.Repeat("y", 10<<10))
	for range 5 {
		r.sleep(10e9) // the block leaves the memory
	}
	r.get(1, "S", "1")
	if got := r.get(1, "S", "2"); !strings.Contains(got, "yyy") {
		t.Fatalf("direct get: %.200q", got)
	}
	if got := r.health(); !strings.Contains(got, "has damaged data") {
		t.Errorf("with a damaged message: %s", got)
	}
}
