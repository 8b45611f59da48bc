package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// TestServerWhoseDiskWentBackIsReplacedByItself starts a server on an older image of its disk, as a disk that lies about syncs leaves it
// after a power loss. The leaders detect this for each of its replicas, including the catalog's, and new replicas on the same server
// replace them.
func TestServerWhoseDiskWentBackIsReplacedByItself(t *testing.T) {
	c := newCluster(t, 3)
	create := func(through, n int) {
		t.Helper()
		got := c.request(through, fmt.Sprintf("$JS.API.STREAM.CREATE.S%d", n), fmt.Sprintf(`{"name":"S%d","subjects":["s%d"],"num_replicas":3}`, n, n))
		if strings.Contains(got, `"error"`) {
			t.Fatal(got)
		}
	}
	create(0, 1)
	c.run(20)
	const victim = 2
	r := c.rigs[victim]
	before := r.disk.Crash(memfs.KeepAll, 0)
	had := replicaIDs(r)
	for n := 2; n < 6; n++ {
		create(0, n)
	}
	for i := range 20 {
		if got := c.request(0, "s1", fmt.Sprint(i)); !strings.Contains(got, `"seq"`) {
			t.Fatal(got)
		}
	}
	c.run(20)
	c.kill(victim)
	r.disk = before
	r.config.Seed += 100 // as every start draws another
	c.restart(victim)
	c.run(300)
	has := replicaIDs(r)
	for _, group := range []ident.Group{1, 16} {
		if has[group] == 0 || has[group] == had[group] {
			t.Errorf("group %d has replica %d, it had %d when the disk went back", group, has[group], had[group])
		}
	}
	r.node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		if err := r.Broken(); err != nil {
			t.Errorf("the replica of group %d is broken: %v", group, err)
		}
	})
	// The server votes and acknowledges again, also after a restart: with another server down, the quorum depends on it.
	c.kill(victim)
	c.restart(victim)
	c.run(100)
	c.kill(0)
	c.run(100)
	create(1, 7)
	if got := c.request(1, "s1", "more"); !strings.Contains(got, `"seq":21`) {
		t.Fatal(got)
	}
}

func replicaIDs(r *rig) map[ident.Group]uint64 {
	ids := map[ident.Group]uint64{}
	r.node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) { ids[group] = r.ID() })
	return ids
}

// A server that has missed the end of its replica reports a newer log, sets that aside, and will never lead. Nobody must wait for it.
func TestOnlyReplicaOnAnOldVolumeDoesNotWaitForAFormerHolder(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	c.expect(0, "S", "kept", `"seq":1`)
	holder := slices.IndexFunc(c.rigs, func(r *rig) bool { return r.replica(16) != nil })
	former := (holder + 1) % 3
	old := c.rigs[holder].disk.Crash(memfs.KeepAll, 0)

	scale := func(replicas int) {
		count := fmt.Sprintf(`"num_replicas":%d`, replicas)
		c.expect(holder, "$JS.API.STREAM.UPDATE.S", `{"name":"S",`+count+`}`, count)
		c.run(100)
	}
	scale(3)
	c.expect(holder, "S", "set aside", `"seq":2`)
	c.run(20)
	c.kill(former)
	c.run(100)
	scale(1)
	if c.rigs[holder].replica(16) == nil {
		t.Fatal("the stream has left its leader")
	}

	c.kill(holder)
	c.rigs[holder].disk = old
	c.rigs[holder].config.Seed += 100
	c.restart(holder)
	c.restart(former)
	c.run(600)

	c.expect(former, "S", "next", `"seq":2`)
	if !c.rigs[former].hasQuarantined() {
		t.Error("the last copy of the second message is gone")
	}
}

// withReusedGroup returns a cluster whose first two servers have gone back to a time before the stream OLD, and have given its group to a
// stream NEW with one message. The third server is down, and still has its replica of OLD.
func withReusedGroup(t *testing.T, replicas int) *cluster {
	c := newCluster(t, 3)
	volumes := []*memfs.FS{c.rigs[0].disk.Crash(memfs.KeepAll, 0), c.rigs[1].disk.Crash(memfs.KeepAll, 0)}
	c.create("OLD", 3)
	c.expect(0, "OLD", "x", `"seq":1`)
	c.run(20)

	for i, r := range c.rigs {
		c.kill(i)
		r.forgetRequestConn()
		r.config.Seed += 100
	}
	for i, volume := range volumes {
		c.rigs[i].disk = volume
		c.restart(i)
	}
	c.run(100)

	c.create("NEW", replicas)
	c.expect(0, "NEW", "x", `"seq":1`)
	return c
}

// The leader of NEW announces itself once, while the late server still takes the group for that of OLD.
func TestLateServerKnowsTheLeaderOfAStreamThatReusesAGroup(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			c := withReusedGroup(t, replicas)
			c.restart(2)
			c.run(100)

			c.expect(2, "NEW", "x", `"seq":2`)
			if got := c.rigs[2].health(); got != healthy {
				t.Errorf("the late server says %s", got)
			}
		})
	}
}

func TestReplicaOfAForgottenStreamDoesNotJoinTheOneThatReusesItsGroup(t *testing.T) {
	c := withReusedGroup(t, 3)
	late := c.rigs[2]
	c.drops = func(_, to int, f *peerwire.Frame) bool {
		return to == 2 && f.Kind == peerwire.Raft && f.Group == meta.Group
	}
	c.restart(2)
	old := late.replica(meta.FirstGroup)
	last := old.LastIndex()

	c.expect(0, "NEW", "x", `"seq":2`)
	c.run(5)
	if old.Leader() != 0 || old.LastIndex() != last || old.Broken() != nil {
		t.Errorf("the replica of OLD follows %d, its log has gone from %d to %d, and its error is %v", old.Leader(), last, old.LastIndex(), old.Broken())
	}
}

// mount restarts a server on another volume, and returns the volume that it has had.
func (c *cluster) mount(server int, volume *memfs.FS) (previous *memfs.FS) {
	r := c.rigs[server]
	c.kill(server)
	previous, r.disk = r.disk.Crash(memfs.KeepAll, 0), volume
	r.config.Seed += 100
	r.forgetRequestConn()
	c.restart(server)
	c.run(300)
	return previous
}

// withOldVolume returns a cluster in which the only replica of the stream S has two messages, and a volume of its server that lacks at
// least the second one. The volume is from before the given event.
func withOldVolume(t *testing.T, before string) (c *cluster, holder int, old *memfs.FS) {
	c = newCluster(t, 3)
	var volumes []*memfs.FS
	precede := func(event string) {
		c.run(20)
		for _, r := range c.rigs {
			if event == before {
				volumes = append(volumes, r.disk.Crash(memfs.KeepAll, 0))
			}
		}
	}

	precede("the creation")
	c.create("S", 1)
	c.expect(0, "S", "first", `"seq":1`)
	precede("the move")
	if before == "the move" {
		c.expect(0, "$JS.API.STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, c.leaderOf("S")), `"success":true`)
		c.run(100)
	}
	precede("the last message")
	c.expect(0, "S", "second", `"seq":2`)
	c.run(20)

	holder = c.holders(meta.FirstGroup)[0]
	return c, holder, volumes[holder]
}

func TestDeletionOnAnOldVolumeSparesTheNewerOne(t *testing.T) {
	for _, before := range []string{"the creation", "the move", "the last message"} {
		t.Run("a volume from before "+before, func(t *testing.T) {
			c, holder, old := withOldVolume(t, before)
			newer := c.mount(holder, old)
			c.expect(holder, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
			c.run(100)
			if c.rigs[holder].hasQuarantined() {
				t.Error("the replica that the client has deleted is quarantined")
			}

			// Another stream makes the witnesses save what they know, which has to outlast their restart.
			c.create("OTHER", 1)
			c.run(100)
			c.restartAll()
			c.run(100)

			c.mount(holder, newer)
			if !c.rigs[holder].hasQuarantined() {
				t.Error("the only copy of the second message is erased")
			}
		})
	}
}

func TestDeletionErasesAStreamWhoseNewerVolumeHasReturned(t *testing.T) {
	for _, before := range []string{"the creation", "the move", "the last message"} {
		t.Run("a volume from before "+before, func(t *testing.T) {
			c, holder, old := withOldVolume(t, before)
			c.mount(holder, c.mount(holder, old))
			c.expect(holder, "S", "third", `"seq":3`)
			c.expect(holder, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
			c.run(100)
			if c.rigs[holder].hasQuarantined() {
				t.Error("the deleted stream is quarantined")
			}
		})
	}
}

func TestOldVolumeErasesAStreamThatWasDeletedSince(t *testing.T) {
	c, holder, old := withOldVolume(t, "the last message")
	c.expect(holder, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	c.mount(holder, old)
	if c.rigs[holder].hasQuarantined() {
		t.Error("the deleted stream is quarantined")
	}
}
