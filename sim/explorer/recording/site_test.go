package recording

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"weir/sim"
	"weir/sim/internal/network"
	"weir/sim/internal/sites"
	"weir/sim/plan"
	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/gate"
	"weir/spec/soak"
)

// simulations returns the main world of a run and its inner simulations.
func simulations(r *Recording) []*Recording { return append([]*Recording{r}, r.Inner...) }

func TestRecordingHasWhatTheTallyCounts(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	// Beyond its share, the test goes on until it has seen faults in an inner simulation.
	for seed, struckInside := uint64(1), false; seed <= soak.Cases(3, 50) || !struckInside; seed++ {
		if seed > 50 {
			t.Fatal("no inner simulation has a fault")
		}
		r, result := Run(plan.Generate(seed, plan.Options{Nodes: 3, Swarm: true}), sim.Options{})
		faults, elections, events, counted := 0, 0, 0, 0
		uncounted, took := map[string]int{}, int64(0)
		for _, s := range simulations(r) {
			elections, events, took = elections+len(s.Elections), events+len(s.Events.At), took+s.End
			for _, f := range s.Faults {
				faults += f.Count
				uncounted[f.Tallied] += f.Count
				struckInside = struckInside || s != r && f.Count > 0
			}
			t.Run(fmt.Sprint(seed, s.Sites), func(t *testing.T) {
				checkOrder(t, s)
				checkTexts(t, s)
			})
		}
		tally := result.Trace.Tally
		for kind, n := range tally.Faults {
			counted += n
			uncounted[TallyNames[kind]] -= n
		}
		for name, n := range uncounted {
			if n != 0 {
				t.Errorf("seed %d: the recording and the tally differ by %d faults named %q", seed, n, name)
			}
		}
		const counts = "%d faults, %d elections and %d events in %d ns"
		got := fmt.Sprintf(counts, faults, elections, events, took)
		if want := fmt.Sprintf(counts, counted, tally.Elections, result.Events, result.VirtualNanos+tally.SiteNanos); got != want {
			t.Errorf("seed %d: the recording has %s, want %s", seed, got, want)
		}
		t.Logf("seed %d: %s", seed, got)
	}
}

func TestASilentLeafLinkIsShownForAsLongAsItIsSilent(t *testing.T) {
	r, tr := New(), &trace.Trace{}
	w := world.New(plan.Generate(1, plan.Options{}), tr)
	r.Begin(w, tr)
	pair := sites.Start(w, sites.Config{HubServers: 1, EdgeServers: 1})
	began := int64(pair.Now())
	for _, silent := range []bool{true, false, true} {
		pair.Reshape(network.Shape{Silent: silent})
		pair.Sleep(time.Second)
	}

	var got []string
	for _, f := range r.inner[0].innerRecording().Faults {
		got = append(got, fmt.Sprintf("%d %s from %v to %v", f.Count, f.Text, time.Duration(f.At-began), time.Duration(f.End-began)))
	}
	if want := []string{"1 silent leaf link: edge-1 from 0s to 1s", "1 silent leaf link: edge-1 from 2s to 3s"}; !slices.Equal(got, want) {
		t.Errorf("the faults are %q, want %q", got, want)
	}
}

// checkTexts checks that every event and every message has a text with a word in it, and without control characters.
func checkTexts(t *testing.T, r *Recording) {
	unreadable := func(c rune) bool { return unicode.IsControl(c) || c == unicode.ReplacementChar }
	for _, i := range slices.Concat(r.Events.Text, r.Messages.Text) {
		if text := r.Texts[i]; !strings.ContainsFunc(text, unicode.IsLetter) || strings.ContainsFunc(text, unreadable) {
			t.Fatalf("nobody can read %q", text)
		}
	}
}

// checkOrder checks that time goes forward, and that messages and elections lie on the lanes of their events.
func checkOrder(t *testing.T, r *Recording) {
	e, m := &r.Events, &r.Messages
	if slices.ContainsFunc(slices.Concat(e.At, m.Sent), func(since int64) bool { return since < 0 }) {
		t.Error("time goes back")
	}
	if slices.Contains(e.Code, int(trace.Site)) {
		t.Error("an event of a site is not described")
	}
	for i, effect := range m.Effect {
		if kind := Kind(m.Kind[i]); effect != None && kind != FromServer && kind != FromClient && e.Lane[effect] != m.To[i] {
			t.Fatalf("%v message %d goes to lane %d, and arrives on lane %d", kind, i, m.To[i], e.Lane[effect])
		}
	}
	for _, election := range r.Elections {
		lane, group := r.Lanes[e.Lane[election.Event]].Name, r.Groups[election.Group]
		if len(r.Sites) > 0 && !strings.HasPrefix(lane, r.Sites[group.site]+"-") {
			t.Fatalf("%s leads %s", lane, group.Name)
		}
	}
}
