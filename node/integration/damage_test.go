package integration

import (
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/storage"
)

// newRigAtRest returns a rig with a stream S whose message is on disk but not in memory.
func newRigAtRest(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, func(c *engine.Config) { c.JetStream.CheckpointBytes = 8 << 10 })
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s"],"allow_direct":true}`)
	r.pub(1, "s", "", strings.Repeat("x", 10<<10))
	for range 5 {
		r.sleep(10e9) // the block leaves the memory
	}
	return r
}

// TestDamagedMessageIsNotAnsweredAsAbsent corrupts the bytes of a stored message.
func TestDamagedMessageIsNotAnsweredAsAbsent(t *testing.T) {
	r := newRigAtRest(t)
	r.read(1)
	for _, name := range r.disk.Files("data/groups") {
		if strings.HasSuffix(name, ".blk") {
			if err := r.disk.Damage(name, memfs.RotNoise, 4<<10); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got := r.get(1, "S", "1"); !strings.Contains(got, "NATS/1.0 500") {
		t.Errorf("direct get: %.200q", got)
	}
	r.pub(1, "$JS.API.STREAM.MSG.GET.S", "in.x", `{"seq":1}`)
	if got := r.read(1); !strings.Contains(got, `"error"`) || strings.Contains(got, `"err_code":10037`) {
		t.Errorf("get: %.200q", got)
	}
}

// TestBackupReportsDamage lets no time pass, so only the backup can find the damage.
func TestBackupReportsDamage(t *testing.T) {
	r := newRigAtRest(t)
	reports := 0
	r.logged = func(line event.LogLine) { reports += strings.Count(line.Text, "is damaged on the disk") }
	if err := r.disk.Damage(blocksOf(r)[0], memfs.RotNoise, 4<<10); err != nil {
		t.Fatal(err)
	}

	r.send(1, "SUB chunks 2\r\n")
	r.pub(1, "$JS.API.STREAM.SNAPSHOT.S", "in.x", `{"deliver_subject":"chunks"}`)
	if got := r.read(1); !strings.Contains(got, "NATS/1.0 500") || reports != 1 {
		t.Errorf("%d reports of damage after the backup %q", reports, got)
	}
}

// TestMessagesExpireByTheWallClock steps the wall clock while the timer of an age limit waits.
func TestMessagesExpireByTheWallClock(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s"],"max_age":3600000000000}`)
	r.pub(1, "s", "in.x", "x")
	r.now.Wall += 2 * 3600e9
	for range 3 {
		r.sleep(10e9)
	}
	r.read(1)
	r.pub(1, "$JS.API.STREAM.INFO.S", "in.x", "")
	if got := r.read(1); !strings.Contains(got, `"messages":0,`) {
		t.Errorf("two hours later: %s", got)
	}
}

// TestDeletedStreamsLeaveNoSubscriptions counts the server's internal subscriptions.
func TestDeletedStreamsLeaveNoSubscriptions(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	count := func() int {
		return r.node.Engine().Snapshot(event.Time{}, monitor.Want{}).Subscriptions.Count
	}
	before := count()
	for range 3 {
		r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["a.*","b.>"]}`)
		r.pub(1, "$JS.API.CONSUMER.CREATE.S.c", "in.x", `{"stream_name":"S","config":{"name":"c","deliver_subject":"in.d"}}`)
		if count() <= before {
			t.Fatal("the stream listens to nothing")
		}
		r.pub(1, "$JS.API.STREAM.DELETE.S", "in.x", "")
	}
	if after := count(); after != before {
		t.Errorf("%d subscriptions before, %d after the streams are gone: %s", before, after, r.read(1))
	}
}

// TestOnlyReplicaReplacesItsDamagedCheckpoint corrupts the checkpoint of a running stream, whose state is still whole in memory.
func TestOnlyReplicaReplacesItsDamagedCheckpoint(t *testing.T) {
	r := newRigAtRest(t)
	if err := r.disk.Damage("data/groups/10/checkpoint/0000000000000001.ckpt", memfs.RotNoise, 64); err != nil {
		t.Fatal(err)
	}
	noticed := false
	r.logged = func(line event.LogLine) { noticed = noticed || strings.Contains(line.Text, "is damaged on the disk") }
	for range 20 {
		r.sleep(10e9)
	}
	r.open(3, `"headers":true`) // the first client has not answered its pings
	r.pub(3, "s", "", "yyy")
	if got := r.health(); !noticed || got != healthy {
		t.Errorf("the damage was noticed: %v; health: %s", noticed, got)
	}
	r.restart()
	r.open(2, `"headers":true`)
	r.send(2, "SUB in.> 1\r\n")
	if first, newest := r.get(2, "S", "1"), r.get(2, "S", "2"); !strings.Contains(first, "xxx") || !strings.Contains(newest, "yyy") {
		t.Errorf("after a restart the first message is %.200q, the last %.200q", first, newest)
	}
}

// An incremental checkpoint would build on the corrupt one that the full checkpoint is to replace.
func TestFailedFullCheckpointIsRetriedInFull(t *testing.T) {
	const directory = "data/groups/10/checkpoint"
	r := newRigAtRest(t)
	if err := r.disk.Damage(directory+"/0000000000000001.ckpt", memfs.RotNoise, 64); err != nil {
		t.Fatal(err)
	}
	r.disk.Inject(memfs.Fault{On: memfs.OpCreate, Under: directory, Times: 1, Err: vfs.ErrNoSpace})

	var whole []bool
	r.submitted = func(ops []event.Op) {
		for _, op := range ops {
			if op.Kind == event.Save && op.Group == 0x10 {
				whole = append(whole, op.Save.Update.Whole)
			}
		}
	}
	for seconds := 0; len(whole) < 2 && seconds < 100; seconds++ {
		r.sleep(1e9)
	}
	if len(whole) != 2 || !whole[0] || !whole[1] {
		t.Fatalf("which checkpoints are full: %v, want the failed one and its retry", whole)
	}

	r.restart()
	r.open(2, `"headers":true`)
	r.send(2, "SUB in.> 1\r\n")
	if got := r.get(2, "S", "1"); !strings.Contains(got, strings.Repeat("x", 10<<10)) {
		t.Errorf("direct get after a restart: %.200q", got)
	}
}

// A full checkpoint needs a new file, and only a checkpoint removes the blocks of purged messages.
func TestPurgeFreesAFullDiskWhileAFullCheckpointFails(t *testing.T) {
	r := newRigAtRest(t)
	r.storage = storage.Options{ReserveBytes: 128 << 10, LogReserveBytes: 256 << 10}
	r.restart()
	r.open(1, `"headers":true`)
	for range 100 {
		r.pub(1, "s", "", strings.Repeat("y", 10<<10))
	}
	for range 3 {
		r.sleep(10e9)
	}
	if err := r.disk.Damage(r.disk.Files("data/groups/10/checkpoint")[0], memfs.RotNoise, 64); err != nil {
		t.Fatal(err)
	}
	r.disk.SetCapacity(r.disk.Used())

	attempts := 0
	r.submitted = func(ops []event.Op) {
		for _, op := range ops {
			if op.Kind == event.Save && op.Save.Update.Whole {
				attempts++
			}
		}
	}
	for seconds := 0; attempts < 2 && seconds < 300; seconds++ {
		r.sleep(1e9)
		r.disk.SetCapacity(r.disk.Used()) // another program takes what the log gives back
	}
	if attempts < 2 {
		t.Fatalf("%d full checkpoints, want a failed one and its retry", attempts)
	}

	r.pub(1, "$JS.API.STREAM.PURGE.S", "in.x", "")
	for range 3 {
		r.sleep(10e9)
	}
	for _, name := range r.disk.Files("data/groups/10") {
		if strings.HasSuffix(name, ".blk") {
			t.Errorf("%s is left after the purge", name)
		}
	}
}
