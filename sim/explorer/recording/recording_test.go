package recording

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/sim"
	"weir/sim/internal/plan"
	"weir/sim/internal/table"
	"weir/sim/question"
	"weir/sim/trace"
	"weir/spec/gate"
)

func TestRecordingLeavesTheRunAsItIs(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	for _, nodes := range []int{1, 3} {
		p := table.Generate(3, plan.Options{Nodes: nodes, Swarm: true})
		plain := sim.Run(p, sim.Options{})
		r, recorded := Run(p, sim.Options{})
		if recorded.Hash != plain.Hash {
			t.Errorf("%d servers: hash %016x with a recorder, %016x without", nodes, recorded.Hash, plain.Hash)
		}
		events := 0
		for _, s := range simulations(r) {
			events += len(s.Events.At)
		}
		if uint64(events) != plain.Events || r.Count != plain.Events {
			t.Errorf("%d servers: %d of %d events are recorded", nodes, events, plain.Events)
		}
	}
}

func TestRecordingIsWhole(t *testing.T) {
	r, result := Run(table.Generate(3, plan.Options{Nodes: 3, Swarm: true}), sim.Options{})
	arrivals := map[int]bool{}
	for i, effect := range r.Messages.Effect {
		if effect == None {
			continue
		}
		arrivals[effect] = true
		if cause := r.Messages.Cause[i]; cause >= effect {
			t.Fatalf("message %d was sent in event %d and arrived in event %d", i, cause, effect)
		}
	}
	for i, code := range r.Events.Code {
		if cause := r.Events.Cause[i]; cause >= i {
			t.Fatalf("event %d has the cause %d", i, cause)
		}
		if lane := r.Events.Lane[i]; lane >= len(r.Lanes) {
			t.Fatalf("event %d is on lane %d of %d", i, lane, len(r.Lanes))
		}
		if (trace.Code(code) == trace.FromPeer || trace.Code(code) == trace.ToNode) && !arrivals[i] {
			t.Fatalf("event %d (%s) has no message", i, result.Trace.Records[i].Code)
		}
	}
	led := false
	for i := range r.States.Event {
		led = led || r.States.Role[i] == leader
		if r.States.Applied[i] > r.States.Commit[i] && r.States.Commit[i] > 0 {
			t.Errorf("state %d: %d entries are applied, %d are committed", i, r.States.Applied[i], r.States.Commit[i])
		}
	}
	if !led || len(r.Logs.Event) == 0 || len(r.Calls.Call) == 0 {
		t.Errorf("a leader: %v, %d changes of logs, %d operations", led, len(r.Logs.Event), len(r.Calls.Call))
	}
}

func TestEveryCrashOfAFaultIsShownWhenItHappens(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	for seed, checked := uint64(0), 0; checked < 3; seed++ {
		p := table.Generate(seed, plan.Options{Swarm: true})
		if !slices.ContainsFunc(p.Faults, func(f plan.Fault) bool { return f.Kind == plan.FaultCrash && f.On != "" }) {
			continue
		}
		r, result := Run(p, sim.Options{})
		crashes := 0
		for _, s := range simulations(r) {
			for _, f := range s.Faults {
				if !strings.HasPrefix(f.Text, "power cut") && !strings.HasPrefix(f.Text, "kill") {
					continue
				}
				crashes += 1 + strings.Count(f.Text, ", ")
				if code, at := trace.Code(s.Events.Code[f.Event]), s.timeOf(f.Event); code != trace.Crash || at != f.At {
					t.Errorf("seed %d: %+v is shown at the event %v at %d", seed, f, code, at)
				}
			}
		}
		if counted := result.Trace.Tally.Faults; crashes != counted[plan.FaultCrash]+counted[trace.Kill] {
			t.Errorf("seed %d: %d crashes are shown of %v", seed, crashes, counted)
		}
		checked++
	}
}

func TestARestartIsShownUntilItsServerHasStarted(t *testing.T) {
	gate.Only(t, "simulates whole runs")

	for seed, checked := uint64(0), false; !checked; seed++ {
		p := table.Generate(seed, plan.Options{Swarm: true})
		if !slices.ContainsFunc(p.Faults, func(f plan.Fault) bool { return f.Kind == plan.FaultStop }) {
			continue
		}
		r, result := Run(p, sim.Options{})
		for _, f := range r.Faults {
			if !strings.HasPrefix(f.Text, faultNames[plan.FaultStop]+":") {
				continue
			}
			checked = true
			if !slices.ContainsFunc(result.Trace.Records, func(r trace.Record) bool { return r.Code == trace.Boot && r.At == f.End }) {
				t.Errorf("seed %d: no server starts at the end of %+v", seed, f)
			}
		}
	}
}

func TestTheLossOfAUsersPlanIsShownAtTheRestart(t *testing.T) {
	q, err := question.Parse([]byte("servers: 1\nduration: 2s\nunsafe_ack_before_sync: 1h\nfaults: [{at: 1s, power_cut: 1, for: 100ms}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	r, _ := Run(q.Plan(0), sim.Options{})
	if r.Harm == nil {
		t.Fatalf("no loss is shown for %v", r.Findings)
	}
	if lost := r.Harm.Steps[1]; time.Duration(lost.Return-r.Zero).Truncate(100*time.Millisecond) != 1100*time.Millisecond {
		t.Errorf("the plan began at %d, and the loss is %+v", r.Zero, lost)
	}
}
