package integration

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/multiraft"
)

// blocksHold reports whether the message blocks of the first stream hold the text.
func (r *rig) blocksHold(text string) bool {
	r.t.Helper()
	const dir = "data/groups/10/msgs"
	names, err := r.disk.List(dir)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, name := range names {
		data, err := vfs.ReadFile(r.disk, dir+"/"+name)
		if err != nil {
			r.t.Fatal(err)
		}
		if bytes.Contains(data, []byte(text)) {
			return true
		}
	}
	return false
}

func TestDeletedMessageIsOverwrittenUnlessItNeedNotBe(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s.*"]}`)
	for _, body := range []string{"secret one", "secret two", "plain three"} {
		r.pub(1, "s.a", "in.x", body)
	}
	r.pub(1, "s.b", "in.x", strings.Repeat("x", multiraft.KeepBytesMin)) // so much that it is written at once
	for _, text := range []string{"secret one", "secret two", "plain three"} {
		if !r.blocksHold(text) {
			t.Fatalf("%q is not stored", text)
		}
	}
	r.read(1)
	r.pub(1, "$JS.API.STREAM.MSG.DELETE.S", "in.x", `{"seq":1}`)
	r.pub(1, "$JS.API.STREAM.MSG.DELETE.S", "in.x", `{"seq":2,"no_erase":true}`)
	if got := r.read(1); strings.Count(got, `"success":true`) != 2 {
		t.Fatalf("delete: %s", got)
	}
	if r.blocksHold("secret one") || !r.blocksHold("secret two") || !r.blocksHold("plain three") {
		t.Errorf("after the deletes: one %v, two %v, three %v", r.blocksHold("secret one"), r.blocksHold("secret two"),
			r.blocksHold("plain three"))
	}
	r.restart()
	if r.blocksHold("secret one") {
		t.Error("the restart laid the deleted message out again and did not overwrite it")
	}
	r.open(2, `"headers":true`)
	r.send(2, "SUB in.> 1\r\n")
	r.pub(2, "$JS.API.STREAM.MSG.GET.S", "in.x", `{"seq":3}`)
	r.pub(2, "$JS.API.STREAM.MSG.GET.S", "in.y", `{"seq":1}`)
	if got := r.read(2); !strings.Contains(got, "cGxhaW4gdGhyZWU=") || !strings.Contains(got, `"err_code":10037`) {
		t.Errorf("after the restart: %s", got)
	}
}

// TestErasureCheckpointsNoEmptyReplica gives a server a new replica in place of one that had an erasure to finish, and no entry reaches it.
// It need not have written to the log either, and a start would then take its checkpoint for the remains of a lost one.
func TestErasureCheckpointsNoEmptyReplica(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.expect(0, "S", "secret", `"seq"`)
	c.expect(0, "$JS.API.STREAM.MSG.DELETE.S", `{"seq":1}`, `"success":true`)
	c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["S"],"num_replicas":1}`, `"num_replicas":1`)
	c.run(20)

	holder := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(meta.FirstGroup) != nil })
	c.mute = meta.FirstGroup
	c.expect(holder, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["S"],"num_replicas":2}`, `"num_replicas":2`)
	c.kill(holder)
	c.run(400)

	replicas := 0
	for i, r := range c.rigs {
		if r.replica(meta.FirstGroup) != nil {
			replicas++
		}
		if files := r.disk.Files("data/groups/10"); i != holder && len(files) > 0 {
			t.Errorf("server %d has written %v", i, files)
		}
	}
	if replicas != 2 {
		t.Errorf("%d servers have a replica, want 2", replicas)
	}
}

// TestErasureReachesReplicaThatOnlyLearnsOfDeletion erases a message and deletes its stream while a server with the message is down.
func TestErasureReachesReplicaThatOnlyLearnsOfDeletion(t *testing.T) {
	const secret, absent = "to-be-erased", 2
	c := newCluster(t, 3)
	holders := func() []string {
		disk := c.rigs[absent].disk
		return slices.DeleteFunc(disk.Files("data"), func(name string) bool {
			data, err := vfs.ReadFile(disk, name)
			if err != nil {
				t.Fatal(err)
			}
			return !bytes.Contains(data, []byte(secret))
		})
	}

	c.create("S", 3)
	c.expect(0, "S", secret, `"seq"`)
	c.kill(absent)
	if len(holders()) == 0 {
		t.Fatal("the server has not stored the message")
	}

	c.run(100)
	c.expect(0, "$JS.API.STREAM.MSG.DELETE.S", `{"seq":1}`, `"success":true`)
	c.expect(0, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	c.restart(absent)
	c.run(int(int64(time.Minute) / engine.TickNanosDefault))
	if files := holders(); len(files) > 0 {
		t.Errorf("%v still have the erased message", files)
	}
}

func TestOrdinaryDeletionOfAStreamRewritesNoLog(t *testing.T) {
	const minute = int(int64(time.Minute) / engine.TickNanosDefault)
	c := newCluster(t, 3)
	segments := func() (names [][]string) {
		for _, r := range c.rigs {
			names = append(names, r.disk.Files("data/wal"))
		}
		return names
	}
	c.create("S", 3)
	c.expect(0, "S", "hello", `"seq"`)
	c.run(minute)

	before := segments()
	c.expect(0, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	c.run(minute)
	if after := segments(); !slices.EqualFunc(before, after, slices.Equal) {
		t.Errorf("the logs had the files %v, and have %v", before, after)
	}
}

// TestTornErasureIsNoDamage cuts the power while a replica overwrites a message. After the start no leader tells it of the commit.
func TestTornErasureIsNoDamage(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) {
		config.JetStream.BlockBytes, config.JetStream.CheckpointBytes = 4<<10, 8<<10
	})
	c.create("S", 3)
	for range 60 {
		c.expect(0, "S", strings.Repeat("text", 100), `"seq"`)
	}
	c.run(300)

	c.expect(0, "$JS.API.STREAM.MSG.DELETE.S", `{"seq":1}`, `"success":true`)
	r := c.rigs[0]
	const inFirstPayload = 300
	if err := r.disk.Damage(blocksOf(r)[0], memfs.RotBit, inFirstPayload); err != nil {
		t.Fatal(err)
	}
	r.logged = func(line event.LogLine) {
		if strings.Contains(line.Text, "damaged") {
			t.Errorf("the server logs: %s", line.Text)
		}
	}

	c.mute = meta.FirstGroup
	c.restart(0)
	c.run(2000)
	if !r.replica(meta.FirstGroup).RecoveredErasure() {
		t.Fatal("the replica has applied the deletion without a leader")
	}

	c.mute = 0
	c.run(2000)
	if r.replica(meta.FirstGroup).RecoveredErasure() {
		t.Error("the replica has not applied the deletion again")
	}
}
