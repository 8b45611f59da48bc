package world

import (
	"testing"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
	"weir/sim/trace"
)

// notingClients is a client that keeps what reaches it.
type notingClients struct {
	got  []byte
	lost int
}

func (r *notingClients) Receive(_ *Link, data []byte) { r.got = append(r.got, data...) }
func (r *notingClients) Lost(*Link)                   { r.lost++ }
func (r *notingClients) Timer(uint64, uint64)         {}

func newWorld(spoil func(*plan.Plan)) (*World, *notingClients) {
	p := plan.Generate(1, plan.Options{})
	p.Faults, p.Node.DriftPPM, p.Disk.SyncMeanMicros = nil, 0, 100
	if spoil != nil {
		spoil(p)
	}
	w, r := New(p, &trace.Trace{}), &notingClients{}
	w.Start(r)
	w.RunUntil(90_000_000, func() bool { return admits(w.machines[0]) })
	return w, r
}

func never() bool { return false }

func TestBytesInPiecesReachTheNodeInOrder(t *testing.T) {
	w, r := newWorld(func(p *plan.Plan) { p.Net.CutPerMille = 1000 })
	l := w.Dial(0, 0)
	w.RunUntil(1_000_000_000, func() bool { return len(r.got) > 0 })
	before := len(r.got)
	w.Send(l, []byte("CONNECT {\"verbose\":false}\r\nPING\r\nPING\r\n"))
	w.RunUntil(2_000_000_000, never)
	if got := string(r.got[before:]); got != "PONG\r\nPONG\r\n" {
		t.Fatalf("the node answered %q", got)
	}
}

func TestClocksFollowDriftAndSteps(t *testing.T) {
	w, _ := newWorld(func(p *plan.Plan) {
		p.Node.DriftPPM = 100_000
		p.Faults = []plan.Fault{{AtMillis: 500, Kind: plan.FaultClock, N: -10_000}}
	})
	w.RunUntil(1_000_000_000, never)
	now := (*clock)(w.machines[0]).Now()
	if now.Mono != 1_100_000_001 {
		t.Errorf("monotone time after one second with a drift of 10 %% is %d", now.Mono)
	}
	if want := Epoch + 1_000_000_000 - 10_000_000_000; now.Wall != want {
		t.Errorf("wall time is %d, want %d", now.Wall, want)
	}
}

func TestTimersAreNotEarlyForAnyDrift(t *testing.T) {
	for _, drift := range []int64{-200_000, -1, 0, 1, 333_333} {
		w, _ := newWorld(func(p *plan.Plan) { p.Node.DriftPPM = drift })
		for _, at := range []int64{2, 999_999, 1_000_001, 79_200_000_000_001} {
			(*clock)(w.machines[0]).Wake(at)
			when := w.machines[0].wakeAt
			w.now = when
			if got := w.machines[0].mono(); got < at {
				t.Errorf("drift %d: a timer for %d fires at %d", drift, at, got)
			}
			w.now = 0
		}
	}
}

func TestCrashEndsConnectionsAndRestarts(t *testing.T) {
	w, r := newWorld(func(p *plan.Plan) {
		p.Faults = []plan.Fault{{AtMillis: 100, DurMillis: 50, Kind: plan.FaultCrash, Disk: memfs.KeepAll.String()}}
	})
	for range 20 {
		w.Dial(0, 0)
	}
	w.RunUntil(120_000_000, never)
	if w.Up() > 0 {
		t.Fatal("the node is up during its crash")
	}
	w.RunUntil(2_000_000_000, never)
	if w.Up() == 0 || w.Boots() != 2 {
		t.Fatalf("%d up after %d starts", w.Up(), w.Boots())
	}
	if r.lost == 0 {
		t.Fatal("no client learned of the crash")
	}
}

func TestPausedNodeGetsEverythingAfterwards(t *testing.T) {
	w, r := newWorld(func(p *plan.Plan) {
		p.Faults = []plan.Fault{{AtMillis: 100, DurMillis: 500, Kind: plan.FaultPause}}
	})
	l := w.Dial(0, 0)
	w.RunUntil(100_000_000, never)
	before := len(r.got)
	w.Send(l, []byte("CONNECT {\"verbose\":false}\r\nPING\r\n"))
	w.RunUntil(590_000_000, never)
	if len(r.got) != before {
		t.Fatalf("a paused node answered %q", r.got[before:])
	}
	w.RunUntil(2_000_000_000, never)
	if got := string(r.got[before:]); got != "PONG\r\n" {
		t.Fatalf("after the pause the node answered %q", got)
	}
}

func TestPausedNodeDoesNotRunWhenItsRoutesTimeOut(t *testing.T) {
	p := plan.Healthy(1, 3)
	p.Faults = []plan.Fault{
		{AtMillis: 2_000, DurMillis: 20_000, Kind: plan.FaultPause, Nodes: 1},
		{AtMillis: 2_000, DurMillis: 30_000, Kind: plan.FaultPartition, Nodes: 1},
	}
	w := New(p, &trace.Trace{})
	w.Start(&notingClients{})
	m := w.machines[0]

	w.RunUntil(21_000_000_000, never)
	if m.routeLostAt != 0 {
		t.Fatalf("a paused node has learned of a lost route at %d", m.routeLostAt)
	}
	w.RunUntil(23_000_000_000, never)
	if m.routeLostAt != 22_000_000_000 {
		t.Fatalf("the node has learned of the lost route at %d, and not when it resumed", m.routeLostAt)
	}
}

func TestSuspendOfAMachineStopsOnlyItsMonotonicClock(t *testing.T) {
	p := plan.Healthy(1, 3)
	p.Faults = []plan.Fault{{AtMillis: 100, DurMillis: 500, Kind: plan.FaultPause, On: plan.WholeMachine}}
	w := New(p, &trace.Trace{})
	w.Start(&notingClients{})
	w.RunUntil(2_000_000_000, never)

	m := w.machines[0]
	missed := 1 + w.now - m.bootAt - m.time().Mono
	if behind := Epoch + w.now - m.time().Wall; behind != 0 || missed != 500_000_000 {
		t.Errorf("of a suspend of 500 ms, the monotonic clock has missed %d ns, and the wall clock %d ns", missed, behind)
	}
	if at := m.wakeAt; at < w.now {
		t.Errorf("at %d, the timer for %d has not fired", w.now, at)
	}
}

func TestASuspensionWaitsForALeaderWithWorkInFlight(t *testing.T) {
	p := plan.Healthy(1, 3)
	p.Faults = []plan.Fault{{AtMillis: 5_000, DurMillis: 300, Kind: plan.FaultSuspend, Leads: 1}}
	w := New(p, &trace.Trace{})
	w.Start(&notingClients{})
	suspended := func() bool { return !w.Responds(0) || !w.Responds(1) || !w.Responds(2) }

	w.RunUntil(4_000_000_000, never)
	if w.RunUntil(5_500_000_000, suspended) {
		t.Fatal("an idle server is suspended")
	}

	leader := w.machines[w.Invariants.Leader(1)]
	w.Send(w.Dial(0, 0), []byte("CONNECT {}\r\nPUB $JS.API.STREAM.CREATE.S reply 12\r\n{\"name\":\"S\"}\r\n"))
	w.RunUntil(6_000_000_000, suspended)
	if !leader.Paused || !leader.awaitsCommit(1) {
		t.Fatal("the leader is not suspended before its commit")
	}

	since := w.now
	w.RunUntil(7_000_000_000, func() bool { return !suspended() })
	if w.now-since != 300_000_000 {
		t.Fatalf("the suspension has lasted %d ns", w.now-since)
	}
}
