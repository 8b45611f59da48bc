package fuzz

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"weir/sim"
	"weir/sim/internal/keyed"
	"weir/sim/plan"
	"weir/spec/gate"
)

func TestProbeDoesNotChangeTheRun(t *testing.T) {
	gate.Only(t, "simulates many runs")

	p := plan.Generate(1, plan.Options{Nodes: 3, Profile: "crashes"})
	probe := NewProbe(p)
	if watched, plain := sim.Run(p, sim.Options{Watch: probe.Begin}), sim.Run(p, sim.Options{}); watched.Hash != plain.Hash {
		t.Errorf("hash %x with the probe, %x without", watched.Hash, plain.Hash)
	}
	if len(probe.States()) < 20 || len(probe.Faults) == 0 {
		t.Errorf("the probe saw %d states and the faults %v", len(probe.States()), probe.Faults)
	}
}

func TestMutantsAreValidAndLeaveDamageAlone(t *testing.T) {
	damage := func(p *plan.Plan) map[plan.Fault]bool {
		set := map[plan.Fault]bool{}
		for _, f := range slices.DeleteFunc(slices.Clone(p.Faults), harmless) {
			set[f] = true
		}
		return set
	}
	for seed := range uint64(60) {
		options := plan.Options{Nodes: 1 + 2*int(seed%3), Swarm: true}
		p := plan.Generate(seed, options)
		before := p.Encode()
		mutant := Mutate(p, plan.Generate(seed+1, options), keyed.Key(seed).Rand("test"))
		if err := mutant.Validate(); err != nil || !bytes.Equal(p.Encode(), before) || bytes.Equal(mutant.Encode(), before) {
			t.Fatalf("seed %d: the mutant is invalid (%v), equals its parent, or has changed it", seed, err)
		}
		if !maps.Equal(damage(mutant), damage(p)) {
			t.Fatalf("seed %d: faults %v became %v", seed, p.Faults, mutant.Faults)
		}
	}
}

func TestFailuresComeFirstThenNovelPlansAlternateWithSeeds(t *testing.T) {
	var saved, c Corpus
	p := plan.Generate(0, plan.Options{})
	if !saved.AddRun(p, []uint32{1, 2}, 0) {
		t.Error("new states are not novel")
	}
	saved.AddFailure(p)
	if data, err := json.Marshal(saved); err != nil || json.Unmarshal(data, &c) != nil {
		t.Fatal("the corpus does not survive JSON", err)
	}
	if c.AddRun(p, []uint32{2}, 0) {
		t.Error("a known state is novel")
	}
	for i, want := range append(slices.Repeat([]Origin{OfFailure}, failureMutants), Fresh, OfNovelty, Fresh, OfNovelty, Fresh, Fresh) {
		if _, got := c.Next(plan.Options{}); got != want {
			t.Fatalf("choice %d is of %s, want %s", i, got, want)
		}
	}
	for range 2 * PlansMax {
		c.AddRun(p, nil, 1)
	}
	if len(c.Novel) != PlansMax {
		t.Errorf("%d plans are kept, want %d", len(c.Novel), PlansMax)
	}
}
