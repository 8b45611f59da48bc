package adopt

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/nats-io/nats.go"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/jsapi"
	"weir/node"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/natsserver"
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// asker sends a request and decodes the reply.
type asker func(subject string, body []byte, response any) error

// view returns what clients see of the messages and consumers of streams.
func view(ask asker, streams ...string) string {
	var text strings.Builder
	for _, name := range streams {
		var info struct{ State jsapi.StreamState }
		must(0, ask("$JS.API.STREAM.INFO."+name, nil, &info))
		fmt.Fprintln(&text, name, info.State.Msgs, info.State.FirstSeq, info.State.LastSeq)

		for seq := info.State.FirstSeq; seq <= info.State.LastSeq; seq++ {
			var got struct{ Message map[string]any }
			must(0, ask("$JS.API.STREAM.MSG.GET."+name, fmt.Appendf(nil, `{"seq":%d}`, seq), &got))
			fmt.Fprintln(&text, got)
		}

		var list struct {
			Consumers []struct {
				Name    string
				Waiting int `json:"num_pending"`
				Pending int `json:"num_ack_pending"`
			}
		}
		must(0, ask("$JS.API.CONSUMER.LIST."+name, nil, &list))
		fmt.Fprintln(&text, list)
	}
	return text.String()
}

// fixture is a directory that nats-server has written, and its view of that.
type fixture struct {
	files fstest.MapFS
	want  string
}

// EVENTS would capture the advisories of the restores.
var fixtureStreams = []string{"EVENTS", "JOBS"}

func newFixture(t *testing.T) *fixture {
	dir := t.TempDir()
	old := natsserver.Start(t, natsserver.Options{JetStream: true, StoreDir: dir})
	nc := must(nats.Connect(old.URL(), nats.Timeout(time.Minute)))
	defer nc.Close()

	large := strings.Repeat("large", 2000)
	for _, request := range [][2]string{
		{"$JS.API.STREAM.CREATE.JOBS", `{"name":"JOBS","retention":"workqueue"}`},
		{"JOBS", "one"}, {"JOBS", large}, {"JOBS", "three"},
		// nats-server counts the messages at once for a new consumer, and for an older one some time after their PubAcks.
		{"$JS.API.CONSUMER.CREATE.JOBS.W", `{"stream_name":"JOBS","config":{"durable_name":"W","ack_policy":"explicit"}}`},
		{"$JS.API.CONSUMER.MSG.NEXT.JOBS.W"},
		{"$JS.API.STREAM.CREATE.EVENTS", `{"name":"EVENTS","max_msgs":2,"subjects":["e","$JS.EVENT.ADVISORY.STREAM.RESTORE_CREATE.*"]}`},
		{"e", "1"}, {"e", "2"}, {"e", "3"},
	} {
		must(nc.Request(request[0], []byte(request[1]), time.Minute))
	}
	f := &fixture{files: fstest.MapFS{}}
	f.want = view(func(subject string, body []byte, response any) error {
		return json.Unmarshal(must(nc.Request(subject, body, time.Minute)).Data, response)
	}, fixtureStreams...)
	must(0, old.Stop())

	root := os.DirFS(dir + "/jetstream")
	must(0, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			f.files[name] = &fstest.MapFile{Data: must(fs.ReadFile(root, name))}
		}
		return err
	}))
	return f
}

func (f *fixture) options(disk vfs.FS) *Options {
	// Small sizes bring checkpoints and further blocks and segments into a small adoption.
	config := node.Config{Engine: engine.Config{
		ServerID: "N", ServerName: "n", Boot: 1, JetStream: engine.JetStream{Enabled: true, CheckpointBytes: 4096, BlockBytes: 4096},
	}}
	config.Storage.Log.SegmentBytes = 64 << 10
	return &Options{
		Root: f.files, Disk: disk, Node: config, Now: time.Now().UnixNano(),
		Log: func(event.LogLine) {}, Progress: func(_, _ int64) error { return nil },
	}
}

func (f *fixture) adopt(disk vfs.FS) error { return Run(must(Find(f.files)), f.options(disk)) }

func hasData(disk vfs.FS) bool { return slices.Contains(must(disk.List(".")), DataDir) }

// restart does what the next start does, and checks what clients see then.
func (f *fixture) restart(t *testing.T, disk vfs.FS, after string) {
	t.Helper()
	if !hasData(disk) {
		if err := f.adopt(disk); err != nil {
			t.Fatalf("after %s: %v", after, err)
		}
	}
	if text, err := vfs.ReadFile(disk, DataDir+"/"+RecordFile); err != nil || !json.Valid(text) {
		t.Fatalf("after %s the record is %q: %v", after, text, err)
	}

	o := f.options(disk)
	o.Node.Engine.Boot++
	s := must(startServer(o, DataDir, []string{"$G"}))
	must(0, s.connect("$G"))
	if got := view(s.request, fixtureStreams...); got != f.want {
		t.Fatalf("after %s clients see\n%.2000s\nwant\n%.2000s", after, got, f.want)
	}
}

func TestPowerCutAtEveryDiskCallLosesNothing(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	f, strategies := newFixture(t), memfs.Strategies()

	// The adoption begins on the remains of another, so that their removal is cut too.
	first := memfs.New(memfs.Options{})
	var disk *memfs.FS
	first.OnOp(func(op memfs.Op) {
		if op.To == DataDir {
			disk = first.Crash(memfs.KeepAll, 0)
		}
	})
	must(0, f.adopt(first))

	seen := map[uint64]bool{}
	disk.OnOp(func(op memfs.Op) {
		for _, strategy := range strategies {
			crashed := disk.Crash(strategy, op.Number)
			if digest := crashed.Digest(); !seen[digest] {
				seen[digest] = true
				f.restart(t, crashed, fmt.Sprintf("%v before %v", strategy, op))
			}
		}
	})
	must(0, f.adopt(disk))
	t.Logf("%d disk calls, %d different disks", disk.Ops(), len(seen))

	crashed := disk.Crash(memfs.LoseAll, 0)
	if !hasData(crashed) {
		t.Fatal("the adoption was not durable when it ended, so the next one would discard what clients write now")
	}
	f.restart(t, crashed, "the end")
}

func TestFailureOfAnyDiskCallLosesNothing(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	f, clean := newFixture(t), memfs.New(memfs.Options{})
	must(0, f.adopt(clean))

	for call := uint64(1); call <= clean.Ops(); call++ {
		disk := memfs.New(memfs.Options{})
		disk.Inject(memfs.Fault{On: ^memfs.OpKind(0), From: call, To: call, Err: vfs.ErrIO})
		err := f.adopt(disk)

		crashed := disk.Crash(memfs.LoseAll, 0)
		if err == nil && !hasData(crashed) {
			t.Fatalf("the failure of call %d is ignored", call)
		}
		f.restart(t, crashed, fmt.Sprintf("the failure of call %d (%v)", call, err))
	}
}

func TestRoomIsCheckedFirst(t *testing.T) {
	disk := memfs.New(memfs.Options{CapacityBytes: 32 << 10})
	disk.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpWrite {
			t.Errorf("unexpected %v", op)
		}
	})
	if err := newFixture(t).adopt(disk); !errors.Is(err, vfs.ErrNoSpace) {
		t.Errorf("got %v", err)
	}
}

func TestWritesDuringAnAdoptionEndIt(t *testing.T) {
	f, disk := newFixture(t), memfs.New(memfs.Options{})
	disk.OnOp(func(op memfs.Op) { f.files["$G/streams/JOBS/msgs/1.blk"].ModTime = time.Unix(int64(op.Number), 0) })
	if err := f.adopt(disk); !errors.Is(err, errRunning) || hasData(disk) || disk.Used() > 0 {
		t.Errorf("got %v, and the files %q", err, disk.Files("."))
	}
}
