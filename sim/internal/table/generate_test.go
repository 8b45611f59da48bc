package table

import (
	"bytes"
	"errors"
	"testing"

	"weir/sim/internal/plan"
)

func TestEqualSeedsGiveEqualPlans(t *testing.T) {
	profiles := map[string]bool{}
	for seed := range uint64(300) {
		a, b := Generate(seed, plan.Options{Swarm: true}), Generate(seed, plan.Options{Swarm: true})
		if !bytes.Equal(a.Encode(), b.Encode()) {
			t.Fatalf("seed %d gives two plans", seed)
		}
		if err := a.Validate(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		profiles[a.Profile] = true
	}
	if len(profiles) < 9 {
		t.Fatalf("only the profiles %v come up", profiles)
	}
}

func TestPlansSurviveBeingWritten(t *testing.T) {
	for seed := range uint64(50) {
		p := Generate(seed, plan.Options{})
		q, err := Decode(p.Encode())
		if err != nil || !bytes.Equal(p.Encode(), q.Encode()) {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestPlansThatCannotRunAreRefused(t *testing.T) {
	for name, spoil := range map[string]func(*plan.Plan){
		"version":  func(p *plan.Plan) { p.V = 2 },
		"clients":  func(p *plan.Plan) { p.Clients = 0 },
		"client":   func(p *plan.Plan) { p.Ops[0].Client = p.Clients },
		"stream":   func(p *plan.Plan) { p.Ops[0].Stream = 9 },
		"streams":  func(p *plan.Plan) { p.Streams = nil },
		"sector":   func(p *plan.Plan) { p.Disk.SectorBytes = 100 },
		"consumer": func(p *plan.Plan) { p.Ops[0].Kind, p.Ops[0].Consumer = plan.OpFetch, 99 },
	} {
		p := Generate(1, plan.Options{})
		spoil(p)
		if _, err := Decode(p.Encode()); !errors.Is(err, plan.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRewritesRemoveAScenarioThatRunsAlone(t *testing.T) {
	rewrites := []func(*plan.Plan){
		(*plan.Plan).Still, (*plan.Plan).Lazy, (*plan.Plan).Blackout, (*plan.Plan).FastClock, (*plan.Plan).Grown,
		(*plan.Plan).Shrunk, (*plan.Plan).Silence, (*plan.Plan).SpoilStream, (*plan.Plan).MakeRollout,
	}
	for _, name := range Names(Rows) {
		generated := Generate(1, plan.Options{Nodes: 3, Scenario: name})
		if !generated.TakenOver() || generated.Nodes < 3 {
			continue
		}

		for i, rewrite := range rewrites {
			p := generated.Clone()
			rewrite(p)
			if err := p.Validate(); err != nil || p.TakenOver() {
				t.Errorf("rewrite %d of %s leaves the scenarios %v: %v", i, name, Names(Of(p)), err)
			}
		}
	}
}
