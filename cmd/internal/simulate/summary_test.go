package simulate

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"weir/sim"
	"weir/sim/plan"
	"weir/sim/schema"
)

// smallPlan returns a plan for three servers in which Porcupine checks three publishes to one stream.
func smallPlan(faults ...schema.Fault) *plan.Plan {
	return &plan.Plan{
		V: schema.Version, Seed: 1, Tie: "fifo", Nodes: 3, Clients: 1, HealMillis: 9_000, Porcupine: true,
		Cluster: schema.Cluster{TickMillis: 50, ElectionTicks: 10, LogTailBytes: 1 << 20, LatencyMinMicros: 100, Ordered: true},
		Node:    schema.Node{CheckpointBytes: 1 << 20, BlockBytes: 1 << 16, SegmentBytes: 1 << 16, CacheBytes: 1 << 16},
		Net:     schema.Net{LatencyMinMicros: 100},
		Disk:    schema.Disk{SyncMinMicros: 100, SectorBytes: 4096},
		Streams: []schema.Stream{{Name: "ORDERS", Prefix: "orders", Keys: 1, Replicas: 3}},
		Ops:     []schema.Op{{AtMillis: 2_000, Kind: schema.OpPub}, {AtMillis: 2_100, Kind: schema.OpPub}, {AtMillis: 2_200, Kind: schema.OpPub}},
		Faults:  faults,
	}
}

func summaryOf(t *testing.T, p *plan.Plan) *summary {
	t.Helper()
	result := sim.Run(p, sim.Options{})
	if result.Class() != "" {
		t.Fatal(result.Findings)
	}
	return summarize(result)
}

func TestSummaryCountsOnlyFaultsThatStruck(t *testing.T) {
	calm := summaryOf(t, smallPlan())
	troubled := summaryOf(t, smallPlan(
		schema.Fault{AtMillis: 3_000, DurMillis: 500, Kind: schema.FaultCrash, Disk: "lose-all", Nodes: 0b111},
		schema.Fault{AtMillis: 3_100, DurMillis: 10, Kind: schema.FaultPause, Nodes: 0b001}, // the server is down
		schema.Fault{AtMillis: 6_000, DurMillis: 100, Kind: schema.FaultCrash, Disk: "keep-all", Nodes: 0b010},
		schema.Fault{AtMillis: 7_000, DurMillis: 100, Kind: schema.FaultPartition, Nodes: 0b100},
	))
	// The catalog and the stream each need a leader at the start, and again after the power failure.
	if calm.elections < 2 || troubled.elections < calm.elections+2 {
		t.Errorf("%d elections without faults, and %d with them", calm.elections, troubled.elections)
	}

	total := newSummary()
	total.add(calm)
	total.add(troubled)
	var out strings.Builder
	total.printDetails(&out)
	for _, want := range []string{
		`^No violation was found in 2 runs with 5 faults.\nChecked: linearizability, durability, the safety of Raft, timely answers to \d\d% of the requests.\n`,
		`\nSimulated \w+ of virtual time in 2 runs:\n`,
		`\n  injected faults +5\n    power failure 3, kill -9 1, partition 1\n`,
		`\n  stream histories +2 linearizable by Porcupine, 0 not linearizable, 0 undecided\n`,
		`\n  requests +\d+, of which \d\d% had to be served within 4 s for the run to pass\n`,
		`\n  stream entries +\d+, of which 100% were compared with a second implementation\n`,
		`\n  trial power cuts +[1-9]\d+, each recovered from a copy of a disk\n`,
		`\n  checks switched off +none\n`,
	} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("the summary lacks %s:\n%s", want, &out)
		}
	}
}

func TestSummaryLeadsWithItsFailures(t *testing.T) {
	total := newSummary()
	total.add(&summary{runs: 1, failed: 1, deliveries: 1})
	total.add(&summary{runs: 1})

	var out strings.Builder
	total.printDetails(&out)
	if want := "Violations were found in 1 of 2 runs.\nChecked: deliveries.\n"; !strings.HasPrefix(out.String(), want) {
		t.Errorf("the summary does not begin with %q:\n%s", want, &out)
	}
}

func TestSummaryNamesExcusesAndChecksThatWereSwitchedOff(t *testing.T) {
	p := smallPlan(schema.Fault{AtMillis: 2_050, DurMillis: 500, Kind: schema.FaultCrash, On: "beyond", Disk: "lose-all", Nodes: 0b111})
	p.Cluster.LazyMillis = 1_000
	total := newSummary()
	total.add(summaryOf(t, p))
	total.add(summaryOf(t, p))

	var out strings.Builder
	total.printDetails(&out)
	if want := "\n    histories-after-blackout 2, invariants-after-blackout 2\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("the summary does not end with %q:\n%s", want, &out)
	}

	paused := summaryOf(t, smallPlan(schema.Fault{AtMillis: 2_050, DurMillis: 6_000, Kind: schema.FaultPause, Nodes: 0b111}))
	if paused.excuses["server-paused"] == 0 {
		t.Errorf("a publish to a paused server has the excuses %v", paused.excuses)
	}
}

func TestSummaryCountsTheFaultsThatFollowedATrigger(t *testing.T) {
	s := summaryOf(t, smallPlan(
		schema.Fault{AtMillis: 3_000, DurMillis: 100, Kind: schema.FaultCrash, Disk: "lose-all", On: "start", Nodes: 0b111},
		schema.Fault{AtMillis: 3_000, DurMillis: 100, Kind: schema.FaultStop, On: "failed-sync", Nodes: 0b111}, // no sync fails
		schema.Fault{AtMillis: 4_000, DurMillis: 100, Kind: schema.FaultCrash, Disk: "keep-all", Nodes: 0b010},
	))

	var out strings.Builder
	s.printDetails(&out)
	if want := "2, of which 1 followed a trigger\n    kill -9 1, power failure 1\n"; !strings.Contains(out.String(), want) {
		t.Errorf("the summary lacks %q:\n%s", want, &out)
	}
}

func TestSummaryCreditsPorcupineOnlyWithHistoriesThatItSearched(t *testing.T) {
	limited := smallPlan()
	limited.Porcupine, limited.Streams[0].MaxBytes = false, 1<<20
	// Three publishes, and a read-back of one info, three sequences, one key and one filter.
	if h := summaryOf(t, limited).histories; h.Linearizable != 1 || h.Searched != 9 || len(h.NotSearched) != 0 {
		t.Errorf("with max_bytes: %+v", h)
	}

	blackout := smallPlan(schema.Fault{AtMillis: 2_050, DurMillis: 500, Kind: schema.FaultCrash, On: "beyond", Disk: "lose-all", Nodes: 0b111})
	blackout.Cluster.LazyMillis = 1_000
	if h := summaryOf(t, blackout).histories; h.Linearizable != 0 || h.Searched != 0 || h.NotSearched["injected data loss"] == 0 {
		t.Errorf("after a blackout: %+v", h)
	}
}

func TestSummaryIncludesTheSitesOfAScenario(t *testing.T) {
	p := plan.Generate(0, plan.Options{Nodes: 3, Scenario: "rescue"})
	if s := summaryOf(t, p); len(s.faults) == 0 {
		t.Error("a majority was lost without a fault")
	}
}

func TestProgressLineEstimatesTheRemainingTime(t *testing.T) {
	if got, want := progressLine(20, 1, 500, 10*time.Second), "20 of 500 seeds, 1 failed, 120 seeds/min, about 4m0s left"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSweepEndsWithAShortSummaryUnlessDetailsAreAskedFor(t *testing.T) {
	o := Options{Seeds: 1, From: 2, Swarm: true, Program: "bin/weir"}
	var short, detailed strings.Builder
	Main(o, &short)
	o.Details = true
	Main(o, &detailed)

	want := regexp.MustCompile(`^Simulated 1 server for \w+ of virtual time, with [1-9][\d,]* requests and [\d,]+ trial power cuts?.
No violation was found in 1 run with .*
Checked: .*
The checks tolerate .*
.weir help simulator. says why, and --details .*
To see a run in your browser: bin/weir sim --replay 2 --html run.html
1 passed, 0 failed
$`)
	if !want.MatchString(short.String()) {
		t.Errorf("the summary is:\n%s", &short)
	}
	if text := detailed.String(); !strings.Contains(text, "\n  checks switched off ") || !strings.HasSuffix(text, "\n1 passed, 0 failed\n") {
		t.Errorf("with --details, the summary is:\n%s", text)
	}
}
