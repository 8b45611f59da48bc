package sim

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/sim/trace"
	"weir/sim/workload"
	"weir/sim/world"
)

var recordVersion = flag.String("record-version", "", "write testdata/versions/NAME-*.json.gz with the formats of this build")

// recordedRun is the outcome of a run of an earlier version: the disks after a power loss, and what clients had read from them.
type recordedRun struct {
	Plan      *plan.Plan
	Disks     []map[string][]byte
	Finals    []*workload.Final
	Consumers []*workload.ConsumerState
}

// TestUpgrade starts servers on the disks of earlier versions. They must serve the same streams and consumers, also after they have
// added to those disks and lost power again.
func TestUpgrade(t *testing.T) {
	if *recordVersion != "" {
		for _, nodes := range []int{1, 3} {
			recordRun(t, nodes, 2<<10) // most state is in checkpoints
			recordRun(t, nodes, 1<<20) // most state is in the log
		}
	}
	files, err := filepath.Glob("testdata/versions/*.json.gz")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded versions: %v", err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			data, err := os.ReadFile(name)
			must(t, err)
			unzipped, err := gzip.NewReader(bytes.NewReader(data))
			must(t, err)
			var old recordedRun
			must(t, json.NewDecoder(unzipped).Decode(&old))
			continueRun(t, &old)
		})
	}
}

func continueRun(t *testing.T, old *recordedRun) {
	p := old.Plan
	p.Node.CheckpointBytes, p.HealMillis = 1<<10, 8000
	p.Faults = []plan.Fault{{AtMillis: 6000, Kind: plan.FaultCrash, Disk: memfs.LoseAll.String(), Nodes: 1<<p.Machines() - 1}}
	const added = 20
	for i := range added {
		p.Ops = append(p.Ops, plan.Op{AtMillis: int64(i), Kind: plan.OpPub, N: 200})
	}
	var w *world.World
	r := Run(p, Options{Watch: func(started *world.World, _ *trace.Trace) {
		w = started
		for node, files := range old.Disks {
			for _, name := range slices.Sorted(maps.Keys(files)) {
				must(t, world.WriteFile(w.Disk(node), name, files[name]))
			}
		}
	}})
	// The verdict does not know who published the old messages, so the read-back is compared here instead.
	if w.Invariants.Violated() != nil || slices.Contains(r.Seen.Finals, nil) {
		t.Fatal(r.Findings[0].Class, r.Findings[0].Detail)
	}
	if got, want := r.Seen.Finals[0].Last, old.Finals[0].Last+added; got != want {
		t.Errorf("the first stream ends at %d, want %d", got, want)
	}
	for i, want := range old.Finals {
		got := slices.DeleteFunc(r.Seen.Finals[i].Messages, func(m history.Message) bool { return m.Seq > want.Last })
		if !slices.Equal(got, want.Messages) {
			t.Errorf("%s holds %v, want %v", p.Streams[i].Name, got, want.Messages)
		}
	}
	for _, d := range r.Seen.Deliveries {
		if was := old.Consumers[d.Consumer].Delivered; d.StreamSeq <= was.Stream || d.ConsumerSeq <= was.Consumer {
			t.Errorf("delivery %+v is not after %+v", d, was)
		}
	}
}

// recordRun records the first calm plan that has a bucket, consumers and a medley.
func recordRun(t *testing.T, nodes, checkpointBytes int) {
	p := new(plan.Plan)
	for seed := uint64(checkpointBytes); len(p.Streams) != 2 || !p.Streams[1].KV || len(p.Consumers) < 2 || p.Medley == nil || !p.Faultless(); seed++ {
		p = table.Generate(seed, plan.Options{Nodes: nodes, Profile: "calm"})
	}
	p.Node.CheckpointBytes, p.Node.SegmentBytes, p.Solos = checkpointBytes, 16<<10, nil
	p.Ops = slices.DeleteFunc(p.Ops[:100], func(op plan.Op) bool { return op.Kind == plan.OpUpdate || op.Kind == plan.OpScale })
	var w *world.World
	r := Run(p, Options{Watch: func(started *world.World, _ *trace.Trace) { w = started }})
	if r.Class() != "" {
		t.Fatal(r.Findings)
	}
	run := recordedRun{Finals: r.Seen.Finals, Consumers: r.Seen.Consumers, Plan: &plan.Plan{
		V: p.V, Seed: p.Seed, Tie: p.Tie, Nodes: p.Nodes, Cluster: p.Cluster, Node: p.Node, Net: p.Net, Disk: p.Disk,
		Streams: p.Streams, Consumers: p.Consumers, Clients: 1,
	}}
	run.Plan.Cluster.ClocksMillis = slices.Repeat([]int64{r.VirtualNanos/1_000_000 + 1}, nodes)
	for node := range nodes {
		disk, files := w.Disk(node).Crash(memfs.LoseAll, 0), map[string][]byte{}
		for _, name := range disk.Files(world.Dir) {
			data, err := vfs.ReadFile(disk, name)
			must(t, err)
			files[name] = data
		}
		run.Disks = append(run.Disks, files)
	}
	file, err := os.Create(fmt.Sprintf("testdata/versions/%s-%d-%d.json.gz", *recordVersion, nodes, checkpointBytes))
	must(t, err)
	zipped := gzip.NewWriter(file)
	must(t, errors.Join(json.NewEncoder(zipped).Encode(run), zipped.Close(), file.Close()))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
