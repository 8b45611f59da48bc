package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	groupLimit = 5 * time.Second // of processor time for one run

	// A group grows while seeds pass, and shrinks when one fails. In a very large group, mutants would hide each other's effects.
	groupAtFirst, smallestGroup, largestGroup = 8, 3, 60
	groupGrowth, groupShrinkage               = 1.15, 0.7

	// A mutant is rare if it makes a difference in no more seeds of the survey than this. It hardly disturbs others, so it joins every group.
	rareSeeds = 10
)

// groups is the stage in which each new seed runs with several survivors at once. The measurement's mutex guards it.
type groups struct {
	*measurement
	rare []bool
	// rotas has one rota for each number of servers.
	rotas map[int]*rota
}

// rota gives the mutants that are not rare equal numbers of seeds.
type rota struct {
	size  float64
	turns []int // by mutant
}

func newGroups(m *measurement) *groups {
	g := &groups{measurement: m, rare: make([]bool, len(m.fates)), rotas: map[int]*rota{}}
	for id := range g.rare {
		seeds := 0
		for _, r := range m.surveyed {
			if r.Counts[id].Differed > 0 {
				seeds++
			}
		}
		g.rare[id] = seeds <= rareSeeds
	}
	for _, nodes := range clusterSizes {
		g.rotas[nodes] = &rota{size: groupAtFirst, turns: make([]int, len(m.fates))}
	}
	return g
}

// run runs one seed with the next group, and looks for the culprit if the seed does not pass.
func (g *groups) run(seed uint64, nodes int) error {
	members := g.nextGroup(seed, g.rotas[nodes])
	if len(members) == 0 {
		return nil
	}
	r, err := g.try(trial{seed: seed, nodes: nodes, on: members, limit: groupLimit})
	if err != nil {
		return err
	}
	g.resize(g.rotas[nodes], r.passed())
	if r.passed() {
		return nil
	}

	r, err = g.bisect(r)
	if err != nil || r.passed() {
		return err
	}
	return g.convict(r)
}

// nextGroup returns the rare survivors, and those of the others that have had the fewest turns.
func (g *groups) nextGroup(seed uint64, r *rota) []int {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	var common, rare []int
	for _, id := range rand.New(rand.NewPCG(seed, 0)).Perm(len(g.fates)) {
		switch f := g.fates[id]; {
		case f.caught != nil || f.slow:
		case g.rare[id]:
			rare = append(rare, id)
		default:
			common = append(common, id)
		}
	}

	slices.SortStableFunc(common, func(a, b int) int { return cmp.Compare(r.turns[a], r.turns[b]) })
	common = common[:min(len(common), int(r.size))]
	for _, id := range common {
		r.turns[id]++
	}
	return append(common, rare...)
}

func (g *groups) resize(r *rota, passed bool) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if passed {
		r.size = min(r.size*groupGrowth, largestGroup)
	} else {
		r.size = max(r.size*groupShrinkage, smallestGroup)
	}
}

// bisect halves the group of a run that has not passed, and returns a run of the same seed with one mutant or none. That run may pass,
// because every mutant that is switched off shifts the order of events.
func (g *groups) bisect(whole result) (result, error) {
	unreached := func(id int) bool { return whole.Counts != nil && whole.Counts[id].Reached == 0 }
	suspects := slices.DeleteFunc(slices.Clone(whole.on), unreached)
	last := whole
	for len(suspects) > 1 {
		t := whole.trial
		t.on = suspects[:len(suspects)/2]
		var err error
		if last, err = g.try(t); err != nil {
			return result{}, err
		}

		reproduced := last.failed() || !last.passed() && !whole.failed()
		if reproduced {
			suspects = t.on
		} else {
			suspects = suspects[len(t.on):]
		}
	}

	if slices.Equal(last.on, suspects) {
		return last, nil
	}
	t := whole.trial
	t.on = suspects
	return g.try(t)
}

// convict blames the only mutant of a run that has not passed, unless the seed does not pass without the mutant either.
func (g *groups) convict(r result) error {
	if len(r.on) == 0 {
		return nil
	}
	control, err := g.try(trial{seed: r.seed, nodes: r.nodes, limit: surveyLimit})
	if err != nil || !control.passed() {
		return err
	}

	g.mutex.Lock()
	defer g.mutex.Unlock()
	switch f := &g.fates[r.on[0]]; {
	case r.failed():
		f.caught = &r
	case control.cost < groupLimit/2: // otherwise the seed is slow by itself
		f.slow = true
	}
	return nil
}
