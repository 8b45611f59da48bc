package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/spec/gate"
	"weir/spec/ident"
)

// lead does for some ticks what the catalog's leader does, and returns the number of moves that began.
func lead(m *Machine, view *MoverView, scan *Scan, ticks int) (moves int) {
	for range ticks {
		before := m.moves()
		if c, found := m.NextMove(view, scan); found {
			apply(m, 1, c)
		}
		moves += m.moves() - before
	}
	return moves
}

func convergeAll(m *Machine) {
	for _, s := range slices.Clone(m.All()) {
		apply(m, 1, Converged(s.Group, s.Placement))
	}
}

// grown returns a world whose streams are all on the first three of its servers.
func grown(t *testing.T, streams, replicas, added int) *world {
	w := newWorld(t, 3)
	for i := range streams {
		if err := w.create(jsapi.StreamConfig{Name: fmt.Sprint("S", i), Replicas: replicas}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range added {
		id := ident.Server(14 + i)
		w.view.Online = append(w.view.Online, id)
		w.register(id, fmt.Sprint("n", id))
	}
	return w
}

func TestRebalanceEndsEvenWithinItsThrottle(t *testing.T) {
	gate.Only(t, "rebalances many clusters")

	rapid.Check(t, func(r *rapid.T) {
		w := grown(t, rapid.IntRange(1, 30).Draw(r, "streams"), rapid.IntRange(1, 3).Draw(r, "replicas"), rapid.IntRange(1, 3).Draw(r, "added"))
		throttle := rapid.SampledFrom([]int{1, 3, MovesMax}).Draw(r, "throttle")
		w.apply(StartRebalance(throttle))
		m, view, scan, moves := w.m, &MoverView{View: w.view}, Scan{}, 0
		least := m.Report(&w.view).Rebalance.Remaining
		for round := 0; m.Rebalance().Running(); round++ {
			if round > 200 {
				r.Fatalf("no end: %+v", m.Report(&w.view))
			}
			moves += lead(m, view, &scan, 5)
			if moving := m.Report(&w.view).Moving; moving > throttle {
				r.Fatalf("%d streams move, %d may", moving, throttle)
			}
			if rapid.IntRange(0, 9).Draw(r, "new leader") == 0 {
				m, scan = restarted(r, m), Scan{}
			}
			convergeAll(m)
		}
		report := m.Report(&w.view)
		for _, s := range report.Servers {
			if s.Replicas > m.spread().least+1 {
				r.Fatalf("uneven: %+v", report.Servers)
			}
		}
		if report.Rebalance.Moved != moves || moves < least || moves > 2*least {
			r.Fatalf("%d moves, %d reported, %d needed", moves, report.Rebalance.Moved, least)
		}
	})
}

func TestCancelledRebalanceTakesItsMovesBack(t *testing.T) {
	w := grown(t, 8, 3, 1)
	before := slices.Clone(w.m.All())
	w.apply(StartRebalance(0))
	view, scan := &MoverView{View: w.view}, Scan{}
	if moves := lead(w.m, view, &scan, 20); moves != MovesDefault {
		t.Fatalf("%d moves began", moves)
	}
	w.apply(CancelRebalance())
	convergeAll(w.m)
	lead(w.m, view, &scan, 20)
	for i, s := range w.m.All() {
		if !slices.Equal(s.Replicas, before[i].Replicas) || s.Version != before[i].Version {
			t.Errorf("%s is on %v, and was on %v", s.Name, s.Replicas, before[i].Replicas)
		}
	}
	if r := w.m.Rebalance(); r.State != jsapi.RebalanceCancelled || r.Moved != 0 {
		t.Errorf("%+v", r)
	}
}

func TestRebalanceWaitsForAnOfflineServer(t *testing.T) {
	w := grown(t, 8, 3, 1)
	w.apply(StartRebalance(0))
	w.view.Online = w.view.Online[1:]
	moves := lead(w.m, &MoverView{View: w.view}, new(Scan), 20)
	if r := w.m.Report(&w.view).Rebalance; moves > 0 || r.State != jsapi.RebalanceRunning || !slices.Equal(r.WaitsFor, []string{"n11"}) {
		t.Errorf("%d moves: %+v", moves, r)
	}
}

func TestRebalanceObeysMaxHAAssets(t *testing.T) {
	w := grown(t, 8, 3, 1)
	w.apply(StartRebalance(0))
	if moves := lead(w.m, &MoverView{View: w.view, MaxHAAssets: 2}, new(Scan), 20); moves != 2 {
		t.Errorf("%d moves", moves)
	}
}

func TestReportIsBoundedAndSaysWhyADrainIsStuck(t *testing.T) {
	w := grown(t, listedMax+searchesMax, 3, 0)
	w.apply(SetDrain(12, Draining, 0))
	stuck := w.m.Report(&w.view).Stuck
	if len(stuck) != listedMax || stuck[0].Server != "n12" || !strings.HasPrefix(stuck[0].Reason, "no suitable peers") {
		t.Fatalf("%d are stuck: %+v", len(stuck), stuck)
	}
	// The search gets past the streams that cannot move.
	w.apply(SetDrain(12, NotDraining, 0))
	w.create(jsapi.StreamConfig{Name: "Z"})
	w.apply(SetDrain(w.m.Stream("A", "Z").Replicas[0].Server, Draining, 0))
	if moves := lead(w.m, &MoverView{View: w.view}, new(Scan), 3); moves != 1 || w.m.Stream("A", "Z").IsConverged() {
		t.Errorf("%d moves", moves)
	}
}

// TestLostStreamsDoNotUseUpTheThrottle wipes a server while its unreplicated streams are moving. Those moves never end.
func TestLostStreamsDoNotUseUpTheThrottle(t *testing.T) {
	w := grown(t, 3*MovesDefault, 1, 2)
	w.apply(SetDrain(11, Draining, 0))
	if moves := lead(w.m, &MoverView{View: w.view}, new(Scan), 20); moves != MovesDefault {
		t.Fatalf("%d moves began", moves)
	}
	w.view.Online[0] = 21
	w.register(21, "n11")
	w.apply(StartRebalance(0))
	view, scan, moves := &MoverView{View: w.view}, Scan{}, 0
	for range 5 {
		moves += lead(w.m, view, &scan, 20)
		for _, s := range slices.Clone(w.m.All()) {
			if !w.m.Stranded(s) {
				w.apply(Converged(s.Group, s.Placement))
			}
		}
	}
	if moves == 0 || w.m.Rebalance().Running() {
		t.Errorf("after %d moves: %+v", moves, w.m.Report(&w.view))
	}
}
