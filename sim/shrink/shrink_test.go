package shrink

import (
	"slices"
	"testing"

	"weir/sim/internal/plan"
	"weir/sim/internal/table"
)

// TestOnlyWhatMattersIsLeft shrinks against a judge that needs one fault and two operations.
func TestOnlyWhatMattersIsLeft(t *testing.T) {
	p := table.Generate(2, plan.Options{})
	p.Faults = append(p.Faults, plan.Fault{Kind: plan.FaultCrash, AtMillis: 77})
	p.Ops[10].ID, p.Ops[20].ID = "needed", "needed"
	judge := func(p *plan.Plan) string {
		crashes, needed := 0, 0
		for i := range p.Faults {
			if p.Faults[i].AtMillis == 77 {
				crashes++
			}
		}
		for i := range p.Ops {
			if p.Ops[i].ID == "needed" {
				needed++
			}
		}
		if crashes == 1 && needed == 2 {
			return "broken"
		}
		return ""
	}
	small, runs := Shrink(p, "broken", 600, judge)
	if len(small.Ops) != 2 || len(small.Faults) != 1 || small.Clients != 1 || len(small.Consumers) != 0 {
		t.Fatalf("%d operations, %d faults, %d clients, %d consumers are left after %d runs",
			len(small.Ops), len(small.Faults), small.Clients, len(small.Consumers), runs)
	}
	if judge(small) != "broken" {
		t.Fatal("the shrunk plan does not fail")
	}
}

func TestBlackoutIsKeptWhole(t *testing.T) {
	p := table.Generate(2, plan.Options{Nodes: 3})
	p.Blackout()
	judge := func(p *plan.Plan) string {
		if blackedOut(p) != 0 {
			return "broken"
		}
		return ""
	}
	if small, _ := Shrink(p, "broken", 600, judge); blackedOut(small) != blackedOut(p) || len(small.Ops) != 0 {
		t.Fatalf("servers %b of %b and %d operations are left", blackedOut(small), blackedOut(p), len(small.Ops))
	}
}

// TestPublishersAreLeftOut shrinks against a judge that needs one message with a life time, and no batch.
func TestPublishersAreLeftOut(t *testing.T) {
	p := table.Generate(2, plan.Options{})
	p.Ops, p.Faults, p.Solos = nil, nil, nil
	p.Batches = &plan.Batches{Name: "BATCHES", Batches: []plan.Batch{{Count: 1}, {Count: 2}, {Count: 3}}}
	p.Lives = &plan.TTLStream{Name: "LIVES", Messages: []plan.TTLMessage{{Seconds: 1}, {Seconds: 2}, {Seconds: 3}}}
	small, _ := Shrink(p, "broken", 600, func(p *plan.Plan) string {
		for _, l := range lives(p) {
			if l.Seconds == 2 {
				return "broken"
			}
		}
		return ""
	})
	if small.Batches != nil || len(lives(small)) != 1 {
		t.Fatalf("batches %+v and lives %+v are left", small.Batches, small.Lives)
	}
}

func TestBudgetIsKept(t *testing.T) {
	count := 0
	_, runs := Shrink(table.Generate(3, plan.Options{}), "x", 10, func(*plan.Plan) string { count++; return "" })
	if count > 10 || runs != count {
		t.Fatalf("%d runs counted, %d made, the budget is 10", runs, count)
	}
}

func lives(p *plan.Plan) []plan.TTLMessage {
	if p.Lives == nil {
		return nil
	}
	return p.Lives.Messages
}

// TestOperationsThatOnlyFillTheLogAreLeftOut shrinks a failure that needs a checkpoint, which no removal alone can make small.
func TestOperationsThatOnlyFillTheLogAreLeftOut(t *testing.T) {
	p := table.Generate(2, plan.Options{})
	p.Node.CheckpointBytes = 2000
	small, _ := Shrink(p, "broken", 600, func(p *plan.Plan) string {
		if 100*len(p.Ops) >= p.Node.CheckpointBytes {
			return "broken"
		}
		return ""
	})
	if faults, ops := Size(small); faults != 0 || ops > 3 {
		t.Errorf("%d faults and %d operations are left", faults, ops)
	}
}

func TestSizeCountsSideWorkloads(t *testing.T) {
	p := &plan.Plan{Ops: make([]plan.Op, 2), Gone: 1, Queues: []plan.Queue{{Count: 10}}, Medley: &plan.RandomConfig{Steps: make([]uint64, 3)}}
	if faults, ops := Size(p); faults != 1 || ops != 2+1+10+1+3 {
		t.Errorf("got %d faults and %d operations", faults, ops)
	}
}

func TestScenariosShrinkToTheStepThatFails(t *testing.T) {
	for _, alone := range []bool{false, true} {
		p := table.Generate(2, plan.Options{Nodes: 3, Profile: "crashes", Scenario: "reload"})
		p.Scenario("reload").Alone = alone
		step := p.Scenario("reload").Steps[7]

		small, _ := Shrink(p, "x", 300, func(p *plan.Plan) string {
			if s := p.Scenario("reload"); s != nil && slices.Contains(s.Steps, step) {
				return "x"
			}
			return ""
		})
		if steps := small.Scenario("reload").Steps; len(steps) != 1 {
			t.Errorf("alone %v: the steps %v are left", alone, steps)
		}
		if keepsFaults := len(small.Faults) == len(p.Faults); keepsFaults != alone {
			t.Errorf("alone %v: %d of %d faults are left", alone, len(small.Faults), len(p.Faults))
		}
	}
}

func TestOnlyNeededSitesAreLeft(t *testing.T) {
	p := table.Generate(2, plan.Options{Buggify: "a,b,c,d,e,f,g"})
	small, _ := Shrink(p, "x", 600, func(p *plan.Plan) string {
		if slices.Contains(p.Buggify, "b") && slices.Contains(p.Buggify, "f") {
			return "x"
		}
		return ""
	})
	if !slices.Equal(small.Buggify, []string{"b", "f"}) {
		t.Errorf("the sites %v are left, want b and f", small.Buggify)
	}
}
