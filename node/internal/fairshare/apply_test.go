package fairshare

import (
	"slices"
	"testing"

	"weir/model/effect"
	"weir/spec/ident"
)

// TestEachAccountGetsItsPortion has one account with entries of two groups, and another one with a few.
func TestEachAccountGetsItsPortion(t *testing.T) {
	var p ApplyBudget
	var greedy, modest ApplyAccount
	left := map[ident.Group]int{1: 10, 2: 10}
	for steps := 1; left[1]+left[2] > 0; steps++ {
		before := left[1] + left[2]
		groups := p.Take()
		if steps == 1 {
			groups = []ident.Group{1, 2}
		}
		for _, g := range groups {
			for left[g] > 0 && !p.Postpones(&greedy, g, ApplyBytes/2) {
				left[g]--
			}
		}
		if applied := before - left[1] - left[2]; applied > 2 || applied == 0 {
			t.Fatalf("step %d applied %d entries", steps, applied)
		}
		if p.Postpones(&modest, 3, 100) || slices.Contains(p.behind, 3) {
			t.Fatalf("step %d has no time for the other account", steps)
		}
		p.EndStep()
	}
	if p.Behind() {
		t.Error("a group waits for nothing")
	}
}

// TestLargeEntriesAreAppliedAlone has entries that are larger than a portion.
func TestLargeEntriesAreAppliedAlone(t *testing.T) {
	var p ApplyBudget
	var a ApplyAccount
	for range 3 {
		if p.Postpones(&a, 1, 10*ApplyBytes) || !p.Postpones(&a, 1, 1) || !p.Behind() {
			t.Fatal("a step applies one large entry, and nothing behind it")
		}
		p.Take()
		p.EndStep()
	}
}

// TestGroupsThatSendMuchTakeTurns has groups that never run out of entries, and one whose entries arrive before Take in every step.
func TestGroupsThatSendMuchTakeTurns(t *testing.T) {
	var p ApplyBudget
	var busy, other ApplyAccount
	served, entries := map[ident.Group]int{}, 0
	advance := func(g ident.Group) {
		for ; !p.Exhausted(&busy, g); entries++ {
			served[g]++
			busy.Count(&effect.List{Effects: slices.Repeat([]effect.Effect{{Kind: effect.Handoff}}, ApplySends+1)}, true)
		}
	}
	advance(1)
	advance(2)
	for step := 1; step <= 30; step++ {
		advance(3)
		for _, g := range p.Take() {
			advance(g)
		}
		if entries != step || len(p.queue) != 3 || !p.Behind() || p.Exhausted(&other, 4) {
			t.Fatalf("after step %d, %d entries are applied and the groups %d wait", step, entries, p.queue)
		}
		p.EndStep()
	}
	if min(served[1], served[2], served[3]) < 9 {
		t.Errorf("entries by group: %v, want about 10 each", served)
	}
}
