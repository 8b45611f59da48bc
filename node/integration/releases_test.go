package integration

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/rules"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/replica"
	"weir/node/storage"
	"weir/spec/gate"
	"weir/spec/ident"
)

var releasesDir = flag.String("releases", "testdata/releases", "the directory of recordings for TestDirectoriesOfReleases")

// releaseSegmentBytes keeps the spare segments of the log small.
const releaseSegmentBytes = 512 << 10

// release holds the data directories that the servers of a release left, and what a client saw last. TestRecordDirectories of cmd/weir
// makes it with the release's own binary.
type release struct {
	Key   string
	Wall  int64
	Disks []map[string]struct {
		Size int
		Data []byte
	}
	Seen []struct{ Subject, Request, Response string }
	MQTT *releaseMQTT // nil before format 6

	// configure, if not nil, changes the configuration of today's servers.
	configure func(*engine.Config)
}

func readRelease(t *testing.T, name string) (r *release) {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = json.NewDecoder(unzipped).Decode(&r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// disk returns a disk with the directory of one server.
func (r *release) disk(t *testing.T, server int) *memfs.FS {
	t.Helper()
	disk := memfs.New(memfs.Options{})
	for _, name := range slices.Sorted(maps.Keys(r.Disks[server])) {
		file, name := r.Disks[server][name], path.Join("data", name)
		err := errors.Join(vfs.MakeDir(disk, path.Dir(name)), vfs.Replace(disk, name, func(f vfs.File) error {
			_, err := f.WriteAt(append(file.Data, make([]byte, file.Size-len(file.Data))...), 0)
			return err
		}))
		if err != nil {
			t.Fatal(err)
		}
	}
	return disk
}

// disks returns the disks of all servers.
func (r *release) disks(t *testing.T) (disks []*memfs.FS) {
	t.Helper()
	for i := range r.Disks {
		disks = append(disks, r.disk(t, i))
	}
	return disks
}

// start starts today's servers on the disks.
func (r *release) start(t *testing.T, disks ...*memfs.FS) *cluster {
	t.Helper()
	return r.startWatched(t, disks, nil)
}

// startWatched is start with a function that sees each server after each of its steps, unless it is nil.
func (r *release) startWatched(t *testing.T, disks []*memfs.FS, watch func(*rig)) *cluster {
	t.Helper()
	c := &cluster{t: t, unaware: -1, down: map[int]bool{}, cut: map[[2]int]bool{}}
	for _, disk := range disks {
		r.join(t, c, disk, watch)
	}
	c.run(60)
	return c
}

// join starts the next server of the cluster on a disk, and connects it to the others.
func (r *release) join(t *testing.T, c *cluster, disk *memfs.FS, watch func(*rig)) {
	t.Helper()
	i := len(c.rigs)
	c.add(func(config *engine.Config) {
		config.Cluster.Expected = len(r.Disks)
		if len(r.Disks) == 1 {
			config.Cluster = engine.Cluster{}
		}
		if r.configure != nil {
			r.configure(config)
		}
	})
	c.queue = nil

	server := c.rigs[i]
	server.disk = disk
	server.storage.Encryption = storage.Encryption{Key: r.Key, Iterations: 1}
	server.storage.Log.SegmentBytes = releaseSegmentBytes
	if i == 0 {
		server.now.Wall = r.Wall
	}
	server.logged = func(line event.LogLine) {
		if line.Level == event.Error {
			t.Errorf("server %d logs: %s", i, line.Text)
		}
	}
	server.stepEnded = func() {
		server.servesNoOldGroup()
		if watch != nil {
			watch(server)
		}
	}
	server.restart()
	for j := range i {
		c.connect(i, j)
	}
}

// servesNoOldGroup fails the test if the server serves a group whose rules only the state machines know.
func (r *rig) servesNoOldGroup() {
	r.node.Engine().EachReplica(func(group ident.Group, own *replica.Replica) {
		if version := own.Machine().Version(); version < rules.Oldest && r.node.Engine().Serves(group) {
			r.t.Fatalf("%s serves group %d at version %d", r.config.ServerName, group, version)
		}
	})
}

// compare repeats the requests of the release's client, and checks that all replicas of each group are equal.
func (r *release) compare(t *testing.T, c *cluster) {
	t.Helper()
	for _, seen := range r.Seen {
		_, response, _ := strings.Cut(c.request(0, "$JS.API."+seen.Subject, seen.Request), "\r\n")
		if diff := cmp.Diff(storedState(t, seen.Response), storedState(t, response)); diff != "" {
			t.Fatalf("%s %s (-release +today):\n%s", seen.Subject, seen.Request, diff)
		}
	}
	digests := map[ident.Group]uint64{}
	for i, server := range c.rigs {
		server.node.Engine().EachReplica(func(group ident.Group, own *replica.Replica) {
			digest := own.Machine().Digest()
			if i == 0 {
				digests[group] = digest
			} else if digests[group] != digest {
				t.Errorf("server %d differs from the first in group %d", i, group)
			}
		})
	}
}

// storedState decodes a response without what depends on the server that answers.
func storedState(t *testing.T, response string) (fields map[string]any) {
	t.Helper()
	if err := json.Unmarshal([]byte(response), &fields); err != nil {
		t.Fatalf("%q: %v", response, err)
	}
	delete(fields, "ts")
	delete(fields, "cluster")
	delete(fields, "num_redelivered") // releases before format 3 did not count the messages that had reached max_deliver
	if config, ok := fields["config"].(map[string]any); ok {
		delete(config, "metadata") // names the server's version
	}
	return fields
}

// TestDirectoriesOfReleases starts today's servers on the directories of every release. They must answer as the release did, also after
// they have written to their logs and lost power.
func TestDirectoriesOfReleases(t *testing.T) {
	gate.Only(t, "reads what every release has stored")

	names, err := filepath.Glob(filepath.Join(*releasesDir, "*.json.gz"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no recordings: %v", err)
	}
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			r := readRelease(t, name)
			disks := r.disks(t)
			c := r.start(t, disks...)
			r.compare(t, c)
			for i, server := range c.rigs {
				disks[i] = server.disk.Crash(memfs.LoseAll, 0)
			}
			c = r.start(t, disks...)
			r.compare(t, c)
			if r.MQTT != nil {
				r.MQTT.compare(t, c)
			}
		})
	}
}

// TestFirstStartOnAnOldDirectoryMayBeInterrupted stops the first start at each of its writes, by a power loss or by a kill.
func TestFirstStartOnAnOldDirectoryMayBeInterrupted(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	r := readRelease(t, "testdata/releases/format1-servers1-killed-0.json.gz")
	for _, key := range []string{"", "a key that encrypts the directory now"} {
		disk := r.disk(t, 0)
		var crashed []*memfs.FS
		disk.OnOp(func(op memfs.Op) {
			if path.Dir(op.Name) == "data" && op.Kind&(memfs.OpWrite|memfs.OpSync|memfs.OpRename) != 0 || op.Name == "data" && op.Kind == memfs.OpSyncDir {
				crashed = append(crashed, disk.Crash(memfs.LoseAll, 0), disk.Crash(memfs.KeepAll, 0))
			}
		})
		r.Key = key
		if _, _, err := storage.Open(disk, "data", storage.Options{Log: wal.Options{SegmentBytes: releaseSegmentBytes}, Encryption: storage.Encryption{Key: key, Iterations: 1}}); err != nil {
			t.Fatal(err)
		}
		if len(crashed) < 20 {
			t.Fatalf("only %d crashes", len(crashed))
		}
		for _, disk := range crashed {
			r.compare(t, r.start(t, disk))
		}
	}
}

// TestEntriesAfterAnUpgradeGoByTodaysRules repeats on an old directory the update whose meaning has changed, and replays it.
func TestEntriesAfterAnUpgradeGoByTodaysRules(t *testing.T) {
	r := readRelease(t, "testdata/releases/format1-servers1-killed-0.json.gz")
	c := r.start(t, r.disk(t, 0))
	c.expect(0, "$JS.API.STREAM.UPDATE.LIMIT", `{"name":"LIMIT","subjects":["LIMIT.*"],"allow_rollup_hdrs":true,`+
		`"discard":"new","discard_new_per_subject":true,"max_msgs_per_subject":1}`, `"messages":3`)
	c = r.start(t, c.rigs[0].disk.Crash(memfs.LoseAll, 0))
	c.expect(0, "$JS.API.STREAM.INFO.LIMIT", "", `"messages":3`)
}

// TestNewServerAppliesOldEntriesByTheirRules moves a replica to a server whose directory has never had the old format.
func TestNewServerAppliesOldEntriesByTheirRules(t *testing.T) {
	r := readRelease(t, "testdata/releases/format1-servers3-stopped-0.json.gz")
	c := r.start(t, r.disk(t, 0), r.disk(t, 1), r.disk(t, 2))
	c.add(func(config *engine.Config) { config.Cluster.Expected = 4 })
	for i := range 3 {
		c.connect(3, i)
	}
	c.run(60)
	c.expect(0, "$JS.API.STREAM.PEER.REMOVE.LIMIT", `{"peer":"n2"}`, `"success":true`)
	c.run(100)
	if len(c.rigs[3].groups()) != 2 {
		t.Fatalf("the new server has the groups %v, want the catalog and the stream", c.rigs[3].groups())
	}
	r.compare(t, c)
}

// groups returns the groups of which the server has a replica.
func (r *rig) groups() (ids []ident.Group) {
	r.node.Engine().EachReplica(func(id ident.Group, _ *replica.Replica) { ids = append(ids, id) })
	return ids
}
