package table

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

var ordinary = plan.Options{Nodes: 3, Swarm: true}

func TestEveryRowCanBeRequestedAndSaved(t *testing.T) {
	for _, row := range Rows {
		if Find(row.Name) != row {
			t.Errorf("two rows are named %s", row.Name)
		}
		for seed := range uint64(3) {
			p, err := plan.Decode(Generate(seed, plan.Options{Nodes: 3, Swarm: true, Scenario: row.Name}).Encode())
			if err != nil || Validate(p) != nil || !slices.Contains(Of(p), row) {
				t.Errorf("seed %d gives no valid plan with %s (error: %v)", seed, row.Name, err)
			}
		}
	}
}

func TestOrdinarySeedsDrawEveryRow(t *testing.T) {
	drawn, mixed := map[string]bool{}, map[string]bool{}
	for _, nodes := range []int{1, 3} {
		for seed := range uint64(500) {
			p := Generate(seed, plan.Options{Nodes: nodes, Swarm: true})
			for _, row := range Of(p) {
				drawn[row.Name] = true
				mixed[row.Name] = mixed[row.Name] || scenario.MixedVersions(p)
				if slices.ContainsFunc(row.Excludes, func(holds scenario.Condition) bool { return holds(p) }) {
					t.Errorf("seed %d of %d servers combines %s with what it excludes", seed, nodes, row.Name)
				}
			}
		}
	}

	for _, row := range Rows {
		if !drawn[row.Name] {
			t.Errorf("no seed draws %s", row.Name)
		}
	}
	for _, name := range []string{"graph", "round-trip", "mqtt"} {
		if !mixed[name] {
			t.Errorf("no seed with mixed versions draws %s", name)
		}
	}
}

// latest has the scenarios that run alone and check what the latest release has added. New code has the most bugs.
var latest = []string{"link-queues", "zone-moves"}

func TestLatestScenariosGetATenthOfTheSeedsAndMostAreNotTakenOver(t *testing.T) {
	const all = 100_000
	left, ofLatest := all, 0
	for _, row := range Rows {
		if !row.Alone || !fits(row, 3) {
			continue
		}
		taken := left * row.PerMille / 1000
		if left -= taken; slices.Contains(latest, row.Name) {
			ofLatest += taken
		}
	}
	if ofLatest < all*99/1000 {
		t.Errorf("%v get %d of %d seeds, want a tenth", latest, ofLatest, all)
	}
	if left+ofLatest < all*2/3 {
		t.Errorf("the other rows that run alone leave %d of %d seeds, want two thirds; lower their shares", left+ofLatest, all)
	}
}

func TestAThousandSeedsDrawEachRowThatRunsAloneInBothWays(t *testing.T) {
	const thousands, wanted = 4, 5
	healthy, underFaults := map[string]int{}, map[string]int{}
	for seed := range uint64(thousands * 1000) {
		p := generateAlone(seed, ordinary)
		switch {
		case p == nil:
		case len(p.Scenarios[0].Faults) > 0:
			underFaults[p.Profile]++
		default:
			healthy[p.Profile]++
		}
	}

	for _, row := range Rows {
		if row.Alone && min(healthy[row.Name], underFaults[row.Name]) < thousands*wanted {
			t.Errorf("%d,000 seeds draw %s %d times with random faults and %d times without", thousands, row.Name, underFaults[row.Name], healthy[row.Name])
		}
	}
}

func TestANewRowChangesOnlyTheSeedsThatDrawIt(t *testing.T) {
	before := Rows
	defer func() { Rows = before }()

	for _, alone := range []bool{false, true} {
		row := &scenario.Row{Name: "new", PerMille: 300, Alone: alone, Draw: func(d *scenario.Draw) { d.Script = d.Spread(5) }}
		for seed := range uint64(20) {
			Rows = before
			was := Generate(seed, ordinary)
			Rows = append(slices.Clone(before), row)
			is := Generate(seed, ordinary)
			if changed := !bytes.Equal(was.Encode(), is.Encode()); changed != (is.Scenario("new") != nil) {
				t.Errorf("seed %d: changed is %v, with the scenarios %v", seed, changed, is.Scenarios)
			}
		}
	}
}

func TestUnknownScenariosAreRefused(t *testing.T) {
	for _, name := range []string{"relaod", "graph"} {
		p := plan.Healthy(1, 3)
		p.Scenarios = []plan.Scenario{{Name: name}}
		if err := Validate(p); !errors.Is(err, plan.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
