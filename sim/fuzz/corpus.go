package fuzz

import (
	"slices"

	"weir/sim/internal/keyed"
	"weir/sim/plan"
)

// Origin says why a plan was chosen.
type Origin string

// The origins.
const (
	// Fresh is the plan of a seed.
	Fresh Origin = "fresh seeds"
	// OfFailure is a mutant of a plan that failed, now or before a bug was fixed.
	OfFailure Origin = "mutants of failures"
	// OfNovelty is a mutant of a plan that reached something new.
	OfNovelty Origin = "mutants of novel plans"
)

// Bounds of a corpus.
const (
	// PlansMax bounds the failures, and the novel plans, that wait to be mutated.
	PlansMax = 256
	// failureMutants is how many mutants a failure gets, noveltyMutantsMax how many a novel plan gets at most.
	failureMutants    = 16
	noveltyMutantsMax = 16
)

// Corpus chooses plans. Its zero value is ready, and it can be saved and restored as JSON.
type Corpus struct {
	// NextSeed is the next fresh seed, Choices the number of plans chosen so far.
	NextSeed, Choices uint64
	// Failures and Novel wait to be mutated, oldest first.
	Failures, Novel []Entry
	// Seen has a bit for each abstract state, and States is the number of bits set.
	Seen   []byte
	States int
}

// Entry is a plan with the number of mutants that it is still owed.
type Entry struct {
	Plan    *plan.Plan
	Mutants int
}

// Next returns the next plan to run. Mutants of failures come first, as bugs have siblings. After those, mutants of novel plans alternate
// with fresh seeds.
func (c *Corpus) Next(options plan.Options) (*plan.Plan, Origin) {
	c.Choices++
	r := keyed.Key(c.NextSeed).Rand("mutant", c.Choices)
	switch {
	case len(c.Failures) > 0:
		return mutateOne(&c.Failures, r), OfFailure
	case len(c.Novel) > 0 && c.Choices%2 == 0:
		return mutateOne(&c.Novel, r), OfNovelty
	}
	c.NextSeed++
	return plan.Generate(c.NextSeed-1, options), Fresh
}

// mutateOne mutates the newer of two random entries: what was found later is harder to reach.
func mutateOne(entries *[]Entry, r *keyed.Rand) *plan.Plan {
	i, j := r.Below(len(*entries)), r.Below(len(*entries))
	e := &(*entries)[max(i, j)]
	mutant := Mutate(e.Plan, (*entries)[min(i, j)].Plan, r)
	if e.Mutants--; e.Mutants <= 0 {
		*entries = slices.Delete(*entries, max(i, j), max(i, j)+1)
	}
	return mutant
}

// AddFailure schedules mutants of a plan that fails, or once did.
func (c *Corpus) AddFailure(p *plan.Plan) { c.Failures = enqueue(c.Failures, Entry{p, failureMutants}) }

// AddRun takes the states of a run that passed, and the number of code blocks that it was the first to reach. If anything was new, it
// schedules mutants of the plan and reports true.
func (c *Corpus) AddRun(p *plan.Plan, states []uint32, newBlocks int) bool {
	if len(c.Seen) != StatesMax/8 {
		c.Seen, c.States = make([]byte, StatesMax/8), 0
	}
	before := c.States
	for _, s := range states {
		if bit := byte(1) << (s % 8); c.Seen[s/8]&bit == 0 {
			c.Seen[s/8] |= bit
			c.States++
		}
	}
	novelty := c.States - before + 4*newBlocks // New code is rarer than a new state.
	if novelty > 0 {
		c.Novel = enqueue(c.Novel, Entry{p, min(novelty, noveltyMutantsMax)})
	}
	return novelty > 0
}

// enqueue appends an entry and drops the oldest beyond PlansMax.
func enqueue(entries []Entry, e Entry) []Entry {
	return append(slices.Delete(entries, 0, max(len(entries)+1-PlansMax, 0)), e)
}
