package world

import (
	"maps"
	"testing"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
	"weir/sim/trace"
)

const createStream = "CONNECT {}\r\nPUB $JS.API.STREAM.CREATE.S reply 12\r\n{\"name\":\"S\"}\r\n"

// startWith starts healthy servers with the given faults, and runs them for five seconds.
func startWith(nodes int, faults ...plan.Fault) *World {
	p := plan.Healthy(1, nodes)
	p.Faults = faults
	w := New(p, &trace.Trace{})
	w.Start(&notingClients{})
	w.RunUntil(5_000_000_000, never)
	return w
}

func TestAPowerCutFollowsAFailedSyncAfterItsDelay(t *testing.T) {
	w := startWith(1,
		plan.Fault{AtMillis: 1_000, DurMillis: 10, Kind: plan.FaultCrash, Disk: memfs.LoseAll.String(), On: plan.AfterFailedSync, N: 700},
		plan.Fault{AtMillis: 5_000, DurMillis: 1_000, Kind: plan.FaultError, Disk: "sync", N: 1},
	)
	if w.Crashes() != 0 {
		t.Fatal("the fault has not waited for its trigger")
	}

	w.Send(w.Dial(0, 0), []byte(createStream))
	if !w.RunUntil(6_000_000_000, func() bool { return len(w.awaiting) == 0 }) {
		t.Fatal("the failed sync has triggered nothing")
	}
	failedAt := w.now
	w.RunUntil(6_000_000_000, func() bool { return w.Up() == 0 })
	if w.now-failedAt != 700_000 {
		t.Errorf("the power is cut %d ns after the failed sync", w.now-failedAt)
	}

	w.RunUntil(10_000_000_000, never)
	tally := w.trace.Tally
	if w.Up() != 1 || tally.Faults[plan.FaultCrash] != 1 || !maps.Equal(tally.Triggered, map[string]int{plan.AfterFailedSync: 1}) {
		t.Errorf("%d servers are up, and the tally is %+v", w.Up(), tally)
	}
}

func TestOnlyTheServerWhoseTailIsOverwrittenRestarts(t *testing.T) {
	w := startWith(3, plan.Fault{DurMillis: 10, Kind: plan.FaultStop, On: plan.AfterOverwrittenTail, Nodes: 0b111})
	leader := w.Invariants.Leader(1)

	w.Inject(plan.Fault{DurMillis: 3_000, Kind: plan.FaultPartition, On: plan.ShapeOut, Hold: true, Leads: 1})
	w.Send(w.Dial(0, leader), []byte(createStream))
	w.RunUntil(10_000_000_000, never)

	if w.machines[leader].boots != 2 || w.Boots() != 4 {
		t.Errorf("the old leader has started %d times, and all servers together %d times", w.machines[leader].boots, w.Boots())
	}
}

func TestATriggeredFaultEndsWithTheOthers(t *testing.T) {
	for _, c := range []struct {
		downMillis int64
		crashes    int
	}{
		{downMillis: 8_000, crashes: 1},
		{downMillis: 9_000, crashes: 0}, // the plan's faults end at ten seconds
	} {
		w := startWith(1,
			plan.Fault{AtMillis: 500, DurMillis: c.downMillis, Kind: plan.FaultCrash, On: plan.AfterStart},
			plan.Fault{AtMillis: 1_000, DurMillis: 100, Kind: plan.FaultStop},
		)
		if w.Crashes() != c.crashes {
			t.Errorf("down for %d ms: %d crashes, want %d", c.downMillis, w.Crashes(), c.crashes)
		}
	}
}
