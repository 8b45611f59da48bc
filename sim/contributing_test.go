package sim

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/receipts"
	"weir/sim/internal/table"
	"weir/sim/plan"
	"weir/spec/gate"
	"weir/spec/soak"
)

func TestContributingShowsTheExampleScenario(t *testing.T) {
	page, err := os.ReadFile("../CONTRIBUTING.md")
	if err != nil {
		t.Fatal(err)
	}
	example, err := os.ReadFile("internal/scenarios/receipts/receipts.go")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(page, example) {
		t.Error("CONTRIBUTING.md differs from sim/internal/scenarios/receipts/receipts.go; copy the file into the page")
	}
}

func TestTheExampleScenarioPassesUnlessAMessageIsLost(t *testing.T) {
	gate.Only(t, "simulates several runs")

	row, rows := receipts.Row, table.Rows
	defer func() { table.Rows = rows }()
	table.Rows = append(slices.Clone(rows), &row)
	for seed := range soak.Cases(1, 2) {
		runScenario(t, row.Name, 1, seed)
		if soak.Full() {
			runScenario(t, row.Name, 3, seed)
		}
	}

	row.Start = func(e *scenario.Env) scenario.Running {
		e.Go(func() { e.Connect("").Ensure(scenario.API("STREAM.MSG.DELETE.RECEIPTS", `{"seq":1}`)) })
		return receipts.Row.Start(e)
	}
	p := plan.Generate(0, plan.Options{Nodes: 1, Swarm: true, Scenario: row.Name})
	p.Faults = nil
	if result := Run(p, Options{}); result.Class() != "receipt-broken" {
		t.Errorf("with a deleted message the findings are %v, want receipt-broken", result.Findings)
	}
}
