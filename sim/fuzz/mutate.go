package fuzz

import (
	"cmp"
	"slices"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// harmless reports whether a cluster must survive the fault at any time and on any servers. The generator places all other faults so that
// they stay within what a cluster can bear, and a mutant that moved them could fail without a bug.
func harmless(f plan.Fault) bool {
	switch f.Kind {
	case plan.FaultCrash, plan.FaultStop, plan.FaultPause, plan.FaultSlow:
		return f.On != plan.Beyond
	}
	return f.Between()
}

// mutation changes a plan around one of its harmless faults. donor is another plan, for as many servers.
type mutation func(p *plan.Plan, f *plan.Fault, donor *plan.Plan, r *keyed.Rand)

var mutations = []mutation{shift, stretch, retarget, splice, provoke}

// Mutate returns a variant of p. It changes up to three faults or operations, and sometimes the seed, which redraws every delay.
func Mutate(p, donor *plan.Plan, r *keyed.Rand) *plan.Plan {
	mutant, changed := p.Clone(), false
	if donor.Machines() != p.Machines() {
		donor = p
	}
	for n := r.Between(1, 3); n > 0 && len(p.Faults) > 0 && !plan.Staged(p); n-- {
		if f := &mutant.Faults[r.Below(len(mutant.Faults))]; harmless(*f) {
			keyed.Pick(r, mutations...)(mutant, f, donor, r)
			changed = !slices.Equal(mutant.Faults, p.Faults) || len(mutant.Ops) != len(p.Ops)
		}
	}
	if !changed || r.Chance(250) {
		mutant.Seed = r.Uint64() >> 32
	}
	slices.SortStableFunc(mutant.Faults, func(a, b plan.Fault) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	slices.SortStableFunc(mutant.Ops, func(a, b plan.Op) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	return mutant
}

// near draws a time around the beginning or the end of a fault, before the plan heals.
func near(p *plan.Plan, f *plan.Fault, r *keyed.Rand) int64 {
	at := f.AtMillis + keyed.Pick(r, 0, f.DurMillis) + int64(keyed.Pick(r, -1, 1)*r.LogBetween(1, 500))
	return max(min(at, p.HealMillis-1), 0)
}

// shift moves a fault next to any fault, itself included.
func shift(p *plan.Plan, f *plan.Fault, _ *plan.Plan, r *keyed.Rand) {
	f.AtMillis = near(p, &p.Faults[r.Below(len(p.Faults))], r)
}

// stretch gives a fault another duration.
func stretch(_ *plan.Plan, f *plan.Fault, _ *plan.Plan, r *keyed.Rand) {
	f.DurMillis = int64(r.LogBetween(1, 4_000))
}

// retarget aims a fault at other servers.
func retarget(p *plan.Plan, f *plan.Fault, _ *plan.Plan, r *keyed.Rand) {
	if p.Nodes > 1 {
		f.Nodes, f.Leads = 1+uint64(r.Below(1<<p.Nodes-1)), 0
	}
}

// splice adds a fault of the donor next to a fault.
func splice(p *plan.Plan, f *plan.Fault, donor *plan.Plan, r *keyed.Rand) {
	if len(donor.Faults) == 0 || len(p.Faults) >= plan.FaultsMax {
		return
	}
	if added := keyed.Pick(r, donor.Faults...); harmless(added) {
		added.AtMillis = near(p, f, r)
		p.Faults = append(p.Faults, added)
	}
}

// provoke repeats a few operations next to a fault.
func provoke(p *plan.Plan, f *plan.Fault, _ *plan.Plan, r *keyed.Rand) {
	for n := r.Between(1, 5); n > 0 && len(p.Ops) > 0 && len(p.Ops) < plan.OpsMax; n-- {
		op := keyed.Pick(r, p.Ops...)
		op.AtMillis = near(p, f, r)
		p.Ops = append(p.Ops, op)
	}
}
