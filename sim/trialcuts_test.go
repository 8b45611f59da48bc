package sim

import (
	"testing"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/gate"
)

// busyPlan returns a plan without faults, whose client publishes for long enough to meet trial power cuts.
func busyPlan(nodes int) *plan.Plan {
	p := plan.Healthy(1, nodes)
	p.Clients, p.HealMillis = 1, 8_000
	for at := int64(5_000); at < 7_000; at += 10 {
		p.Ops = append(p.Ops, plan.Op{AtMillis: at, Kind: plan.OpPub})
	}
	return p
}

func TestSkippedFsyncFailsARunWithoutFaults(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		p := busyPlan(nodes)
		p.Plant = "skips-fsync"
		if r := Run(p, Options{}); r.Class() != "not-durable" || len(r.Trace.Tally.Faults) > 0 {
			t.Errorf("%d servers: the findings are %+v, after the faults %v", nodes, r.Findings, r.Trace.Tally.Faults)
		}
	}
}

// The world does not know that these syncs do nothing, so it is as if the server had left them out.
func TestTrialCutsNoticeEachKindOfMissingSync(t *testing.T) {
	for _, c := range []struct {
		name       string
		calls      memfs.OpKind
		under      string
		lazyMillis int64
	}{
		{name: "the log", calls: memfs.OpSync, under: "/wal"},
		{name: "the log, with unsafe_ack_before_sync", calls: memfs.OpSync, under: "/wal", lazyMillis: 100},
		{name: "the log's directory", calls: memfs.OpSyncDir, under: "/wal"},
		{name: "blocks and checkpoints", calls: memfs.OpSync, under: "/groups"},
		{name: "their directories", calls: memfs.OpSyncDir, under: "/groups"},
	} {
		p := busyPlan(3)
		p.Node.CheckpointBytes, p.Cluster.LazyMillis = 1<<10, c.lazyMillis
		skipSyncs := func(w *world.World, _ *trace.Trace) {
			w.Disk(0).Inject(memfs.Fault{On: c.calls, Under: world.Dir + c.under, Lie: true})
		}
		if r := Run(p, Options{Watch: skipSyncs}); r.Class() != "not-durable" {
			t.Errorf("without the syncs of %s, the findings are %+v", c.name, r.Findings)
		}
	}
}

func TestTrialCutsDemandOnlyWhatWasPromised(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	lazy := busyPlan(3)
	lazy.Cluster.LazyMillis = 1_000
	if r := Run(lazy, Options{}); r.Class() != "" || r.Trace.Tally.TrialCuts == 0 {
		t.Errorf("with unsafe_ack_before_sync, %d trials have found %+v", r.Trace.Tally.TrialCuts, r.Findings)
	}

	lying := busyPlan(3)
	lying.Faults = []plan.Fault{{AtMillis: 4_900, DurMillis: 2_000, Kind: plan.FaultLie, Disk: memfs.LoseAll.String(), Nodes: 0b010}}
	if r := Run(lying, Options{}); r.Class() != "" || !r.Trace.Tally.SwitchedOff["trial-cuts-on-corrupt-disk"] {
		t.Errorf("with a lying disk, the findings are %+v, and %v are switched off", r.Findings, r.Trace.Tally.SwitchedOff)
	}
}

// The client publishes faster than the disk syncs, so the stream always has acknowledged messages that a power cut would take.
func TestTrialCutsRespectAsynchronousStreams(t *testing.T) {
	run := func(steps int, plant string) (class string, trials int) {
		p := plan.Healthy(1, 1)
		p.Plant = plant
		p.Disk.SyncMinMicros = 10_000
		p.Async = &plan.Script{AtMillis: 5_000, EveryMillis: 4, Steps: make([]uint64, steps)}
		r := Run(p, Options{})
		return r.Class(), r.Trace.Tally.TrialCuts
	}

	_, idleTrials := run(1, "")
	if class, trials := run(500, ""); class != "" || trials <= idleTrials {
		t.Errorf("%d trials have found %q; want no finding, and more than the %d trials of an idle stream", trials, class, idleTrials)
	}
	if class, _ := run(500, "skips-fsync"); class != "not-durable" {
		t.Errorf("with a skipped fsync, the trials have found %q", class)
	}
}
