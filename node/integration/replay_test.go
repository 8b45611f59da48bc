package integration

import (
	"strings"
	"testing"

	"weir/disk/vfs"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node"
	"weir/node/event"
)

// stopInOrder shuts the node down and starts another on its data.
func (r *rig) stopInOrder() {
	r.t.Helper()
	r.node.Step(event.Input{Kind: event.Shutdown})
	r.settle()
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
}

// A spoiled state stands in for that of a release which applied the same log by other rules.
func TestStreamWhoseReplayEndsElsewhereIsStopped(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	for _, name := range []string{"S", "T"} {
		r.pub(1, "$JS.API.STREAM.CREATE."+name, "in.x", `{"name":"`+name+`","allow_direct":true}`)
		r.pub(1, name, "", "kept")
	}
	r.stopInOrder()
	if got := r.health(); got != healthy {
		t.Fatalf("after a replay to the same state: %s", got)
	}
	r.replica(meta.FirstGroup).Machine().(*stream.Machine).Spoil()
	for start := range 2 {
		r.stopInOrder()
		if got := r.health(); !strings.Contains(got, "leads to another state") || !strings.Contains(got, "start the release that last ran") {
			t.Errorf("health at start %d: %s", start, got)
		}
		if got := r.get(1, "S", "1"); strings.Contains(got, "kept") {
			t.Errorf("start %d serves the stream: %s", start, got)
		}
		if got := r.get(1, "T", "1"); !strings.Contains(got, "kept") {
			t.Errorf("start %d does not serve the other stream: %s", start, got)
		}
	}
	if err := r.disk.Remove("data/digests"); err != nil {
		t.Fatal(err)
	}
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	if got := r.get(1, "S", "1"); !strings.Contains(got, "kept") {
		t.Errorf("without the digests: %s", got)
	}
}

func TestServerWhoseCatalogReplaysElsewhereDoesNotStart(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S"}`)
	r.replica(meta.Group).Machine().(*meta.Machine).Spoil()
	r.node.Step(event.Input{Kind: event.Shutdown})
	r.settle()
	if err := r.node.Storage().Close(); err != nil {
		t.Fatal(err)
	}
	env := node.Env{Clock: (*rigClock)(r), Network: (*rigNetwork)(r), Worker: (*rigWorker)(r), Disk: r.disk}
	_, err := node.New(env, node.Config{Engine: r.config, Dir: "data"})
	if err == nil || !strings.Contains(err.Error(), "leads to another state") || len(r.ops) > 0 {
		t.Errorf("the start returns %v, after %d disk operations", err, len(r.ops))
	}
}

func TestDamagedDigestsAreIgnored(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S"}`)
	r.stopInOrder()
	data, err := vfs.ReadFile(r.disk, "data/digests")
	if err == nil {
		err = vfs.Replace(r.disk, "data/digests", func(f vfs.File) error {
			data[len(data)-len("0}}")] ^= 1 // another digit
			_, err := f.WriteAt(data, 0)
			return err
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	r.restart()
	if got := r.health(); got != healthy {
		t.Errorf("health: %s", got)
	}
}

func TestReplicasOfAQuietStreamCompareWhenTheyMeet(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"did_create":true`)
	c.expect(0, "S", "one", `"seq":1`)
	var stopped []string
	for _, r := range c.rigs {
		r.logged = func(line event.LogLine) {
			if strings.Contains(line.Text, "is stopped") {
				stopped = append(stopped, line.Text)
			}
		}
	}
	// The first start compares too, and must not keep the others from replying to the second at the same entry.
	for _, spoiled := range []bool{false, true} {
		c.rigs[2].node.Step(event.Input{Kind: event.Shutdown})
		c.settle()
		c.kill(2)
		c.run(40)
		c.restart(2)
		before := c.rigs[2].replica(meta.FirstGroup)
		if spoiled {
			before.Machine().(*stream.Machine).Spoil()
		}
		c.run(100)
		after := c.rigs[2].replica(meta.FirstGroup)
		if replaced := after.ID() != before.ID(); replaced != spoiled || spoiled != (len(stopped) == 1) {
			t.Fatalf("spoiled: %t, replaced: %t, log: %q", spoiled, replaced, stopped)
		}
		if after.Machine().Digest() != c.rigs[0].replica(meta.FirstGroup).Machine().Digest() {
			t.Errorf("spoiled: %t; the replicas differ", spoiled)
		}
	}
}
