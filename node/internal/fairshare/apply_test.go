package fairshare

import (
	"slices"
	"testing"

	"weir/model/cost"
	"weir/model/effect"
	"weir/spec/ident"
)

func TestEveryKindOfWorkUsesTheBudget(t *testing.T) {
	many := func(kind effect.Kind, each cost.Work) []effect.Effect {
		return slices.Repeat([]effect.Effect{{Kind: kind}}, int(ApplyShared/each)+1)
	}
	for _, c := range []struct {
		name                string
		applied             effect.List
		proposer, exhausted bool
	}{
		{"commands up to the budget", effect.List{Commands: int(ApplyShared / cost.Command)}, false, false},
		{"one command more", effect.List{Commands: int(ApplyShared/cost.Command) + 1}, false, true},
		{"a large payload", effect.List{Effects: []effect.Effect{{Kind: effect.Store, Payload: make([]byte, ApplyShared)}}}, false, true},
		{"deliveries", effect.List{Effects: many(effect.Handoff, cost.Send)}, true, true},
		{"deliveries on a follower", effect.List{Effects: many(effect.Handoff, cost.Send)}, false, false},
		{"advisories", effect.List{Effects: many(effect.Terminated, cost.Advisory)}, true, true},
	} {
		var b ApplyBudget
		var a ApplyAccount
		a.Count(&c.applied, c.proposer)
		if got := b.Exhausted(&a, 1, ApplyShared); got != c.exhausted || b.Behind() != c.exhausted {
			t.Errorf("%s: exhausted is %t, want %t", c.name, got, c.exhausted)
		}
		b.EndStep()
		b.Resume(false, func(ident.Group) {})
		if b.Exhausted(&a, 1, ApplyShared) || b.Behind() {
			t.Errorf("%s: the next step has no budget", c.name)
		}
	}
}

// TestGroupsThatSendMuchTakeTurns has groups that never run out of entries, and one whose entries arrive before Resume in every step.
func TestGroupsThatSendMuchTakeTurns(t *testing.T) {
	var b ApplyBudget
	var busy, other ApplyAccount
	large := effect.List{Effects: slices.Repeat([]effect.Effect{{Kind: effect.Handoff}}, int(ApplyAlone/cost.Send)+1)}
	served, entries := map[ident.Group]int{}, 0
	advance := func(g ident.Group) {
		for ; !b.Exhausted(&busy, g, ApplyAlone); entries++ {
			served[g]++
			busy.Count(&large, true)
		}
	}
	advance(1)
	advance(2)
	for step := 1; step <= 30; step++ {
		advance(3)
		b.Resume(false, advance)
		if entries != step || len(b.queue) != 3 || !b.Behind() || b.Exhausted(&other, 4, ApplyAlone) {
			t.Fatalf("after step %d, %d entries are applied and %d groups wait", step, entries, len(b.queue))
		}
		b.EndStep()
	}
	if min(served[1], served[2], served[3]) < 9 {
		t.Errorf("entries by group: %v, want about 10 each", served)
	}
}

// TestResumeVisitsOnlyGroupsWithBudget has many groups of one account, each of which uses up a step, and behind them a group of another.
func TestResumeVisitsOnlyGroupsWithBudget(t *testing.T) {
	const last = 100
	var b ApplyBudget
	var busy, other ApplyAccount
	large := effect.List{Commands: int(ApplyAlone/cost.Command) + 1}
	account := func(g ident.Group) *ApplyAccount {
		if g == last {
			return &other
		}
		return &busy
	}
	for g := ident.Group(1); g <= last; g++ {
		account(g).Count(&large, true)
		b.Exhausted(account(g), g, ApplyAlone)
	}
	step := func(all bool) (visited []ident.Group) {
		b.EndStep()
		b.Resume(all, func(g ident.Group) {
			visited = append(visited, g)
			if all || !b.Exhausted(account(g), g, ApplyAlone) {
				account(g).Count(&large, true)
			}
		})
		return visited
	}

	if visited := step(false); !slices.Equal(visited, []ident.Group{2, last}) {
		t.Errorf("the first step visits the groups %d", visited)
	}
	if visited := step(false); len(visited) != 1 {
		t.Errorf("the second step visits the groups %d", visited)
	}
	if visited := step(true); len(visited) != last-3 || b.Behind() || len(b.inQueue) > 0 {
		t.Errorf("the rest are %d groups, and %d still wait", len(visited), len(b.inQueue))
	}
}
