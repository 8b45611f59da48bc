package integration

import (
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/rules"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// No server can write data below rules.Oldest any more, so these tests of its raise start from recordings. Those in testdata/pinned were
// written by release 0.12.0 under hold_version, in the rig of this package.

// oldDirectories have entries with stamps, a version in the log, and the version just below rules.Oldest.
var oldDirectories = []string{
	"format4-servers1-killed-0", "format8-servers1-killed-0", "format4-servers3-stopped-0", "format8-servers3-killed-0",
	"format16-servers3-stopped-0",
}

// eachOldDirectory runs a test on those recordings that have at least so many servers.
func eachOldDirectory(t *testing.T, servers int, test func(*testing.T, *release)) {
	for _, name := range oldDirectories {
		if r := readRelease(t, "testdata/releases/"+name+".json.gz"); len(r.Disks) >= servers {
			t.Run(name, func(t *testing.T) { test(t, r) })
		}
	}
}

// awaitsRaise reports whether the server has been elected for a group that it may not serve yet.
func (r *rig) awaitsRaise() (awaits bool) {
	r.node.Engine().EachReplica(func(_ ident.Group, own *replica.Replica) {
		awaits = awaits || own.Serving() && own.Machine().Version() < rules.Oldest
	})
	return awaits
}

// expectUsable checks that the cluster has what the release had, and that it takes writes.
func (r *release) expectUsable(t *testing.T, c *cluster) {
	t.Helper()
	r.compare(t, c)
	c.create("NEW", 1)
	c.expect(0, "NEW", "x", `"seq":1`)
	c.expect(0, "$JS.API.STREAM.DELETE.NEW", "", `"success":true`)
}

func TestOldDataIsRaisedWithoutAMissingMember(t *testing.T) {
	gate.Only(t, "reads what releases have stored")

	eachOldDirectory(t, 3, func(t *testing.T, r *release) {
		c := r.start(t, r.disk(t, 0), r.disk(t, 1))
		c.expectVersion(rules.Oldest)
		r.expectUsable(t, c)

		r.join(t, c, r.disk(t, 2), nil)
		c.run(100)
		c.expectVersion(rules.Latest)
		r.compare(t, c)
	})
}

// All servers stop at once, by a power loss or a kill, before a sync that happens while one of them waits for a raise.
func TestRaiseOfOldDataSurvivesACrash(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	eachOldDirectory(t, 1, func(t *testing.T, r *release) {
		const crashesMax = 16
		disks, waiting := r.disks(t), map[*rig]bool{}
		var crashes [][]*memfs.FS
		crash := func(op memfs.Op) {
			if op.Kind != memfs.OpSync || len(waiting) == 0 || len(crashes) == crashesMax {
				return
			}
			for _, strategy := range []memfs.Strategy{memfs.LoseAll, memfs.KeepAll} {
				var crashed []*memfs.FS
				for _, disk := range disks {
					crashed = append(crashed, disk.Crash(strategy, 0))
				}
				crashes = append(crashes, crashed)
			}
		}
		for _, disk := range disks {
			disk.OnOp(crash)
		}
		r.startWatched(t, disks, func(server *rig) {
			delete(waiting, server)
			if server.awaitsRaise() {
				waiting[server] = true
			}
		})
		if len(crashes) == 0 {
			t.Fatal("no server has waited for a raise")
		}

		for _, crashed := range crashes {
			c := r.start(t, crashed...)
			c.expectVersion(rules.Latest)
			r.expectUsable(t, c)
		}
	})
}

// The log of each server takes no more appends from the moment in which the server has a raise to store.
func TestRaiseOfOldDataWaitsForAFullLog(t *testing.T) {
	gate.Only(t, "reads what releases have stored")

	eachOldDirectory(t, 1, func(t *testing.T, r *release) {
		full := map[*rig]bool{}
		c := r.startWatched(t, r.disks(t), func(server *rig) {
			if server.awaitsRaise() && !full[server] {
				full[server] = true
				server.logged = nil // it reports the full disk as an error
				server.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/wal", Err: vfs.ErrNoSpace})
			}
		})
		if len(full) == 0 {
			t.Fatal("no server has waited for a raise")
		}

		for _, server := range c.rigs {
			server.stepEnded = server.servesNoOldGroup
			server.logged = nil
			server.disk.Heal()
		}
		c.runFor(20 * time.Second)
		c.expectVersion(rules.Latest)
		r.expectUsable(t, c)
	})
}

func TestPinnedServerRaisesOldDataToItsPin(t *testing.T) {
	r := readRelease(t, "testdata/releases/format8-servers1-stopped-0.json.gz")
	r.configure = holdAtOldest
	c := r.start(t, r.disk(t, 0))
	c.expectVersion(rules.Oldest)
	r.expectUsable(t, c)
}

// Even a server that is pinned, and so has raised nothing, has no version in common with the release before the previous one.
func TestServerBelowTheOldestVersionIsRefused(t *testing.T) {
	own := heldCluster(t).rigs[0].node.Engine().Hello()
	for newest, refused := range map[rules.Version]bool{rules.Oldest - 1: true, rules.Oldest: false} { // order-free: independent cases
		other := peerwire.Hello{Name: "old", Versions: peerwire.Versions{Oldest: 5, Newest: peerwire.ClusterVersion(newest)}}
		if err := peerwire.CheckVersions(&own, &other); (err != nil) != refused {
			t.Errorf("a server that knows version %d gets %v", newest, err)
		}
	}
}

func TestCheckpointOfAnOldBucketShrinksWithTheUpgrade(t *testing.T) {
	r := readRelease(t, "testdata/pinned/version6-sparse-bucket.json.gz")
	disk := r.disk(t, 0)
	if before := (&rig{disk: disk}).checkpointBytes() / oldBucketKeys; before <= oldBucketBytesPerKey {
		t.Fatalf("the recorded checkpoint has only %d bytes for each key", before)
	}
	r.start(t, disk).rigs[0].expectOldBuckets("KV")
}

// The server was stopped in order right after the deletion of a consumer had begun a sweep of 20,000 messages, which another consumer keeps.
func TestSweepOfVersion5SurvivesOrderlyRestart(t *testing.T) {
	r := readRelease(t, "testdata/pinned/version5-sweep.json.gz")
	c := r.start(t, r.disk(t, 0))
	if got := c.rigs[0].health(); got != healthy {
		t.Error(got)
	}
	c.expect(0, "$JS.API.STREAM.INFO.S", "", `"messages":20000,`)
}

// The clocks of the cluster had been two hours ahead, and version 6 could not take the stream's time back.
func TestRaiseOfTheVersionSetsAStreamBack(t *testing.T) {
	r := readRelease(t, "testdata/pinned/version6-clock-ahead.json.gz")
	c := r.start(t, r.disks(t)...)
	if ahead := c.timestampOf(t, "S", 2).Sub(time.Unix(0, r.Wall)).Round(time.Minute); ahead != 2*time.Hour {
		t.Fatalf("the last recorded message is %v ahead", ahead)
	}
	c.publishAhead(t, 3, 0, 0)
}
