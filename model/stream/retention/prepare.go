package retention

import (
	"slices"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/seqset"
)

// The methods in this file predict what the next command removes, so that the index and the consumers can plan the removal in slices. A
// wrong prediction only costs time.

// Task is long work. Each call does a slice of about budget visits to messages or subjects, and reports whether the work is complete.
type Task = func(budget int) (done bool)

// PreparePurge returns the work that can precede a purge or the equivalent rollup. A filter with wildcards should have a complete view by
// the time the task runs.
func (r *Remover) PreparePurge(c command.PurgeArgs) Task {
	if c.Filter != "" {
		return r.plan(func() []*seqset.Set { return []*seqset.Set{r.selectFiltered(c.Filter, c.Below, c.Keep)} })
	}
	bound := c.Below
	if c.Keep > 0 {
		bound = r.boundOfKept(c.Keep)
	}
	if bound == 0 || bound > r.index.Last() { // the index will be cleared, which needs no plan
		return r.index.StepCensuses
	}
	return r.plan(func() []*seqset.Set { return []*seqset.Set{new(r.index.Below(bound))} })
}

// PrepareLimits returns the work that can precede EnforceNewLimits, in order.
func (r *Remover) PrepareLimits(old, config *jsapi.StreamConfig) (tasks []Task) {
	if limit := newSubjectLimit(old, config); limit > 0 {
		r.surplus = newSurplus(r.index, limit, totalLimits(config))
		tasks = append(tasks, r.surplus.step)
	}
	return append(tasks, r.plan(func() []*seqset.Set {
		switch {
		case r.surplus != nil && r.surplus.seqs.Len() > 0:
			return []*seqset.Set{&r.surplus.seqs, &r.surplus.oldest}
		case r.findExcess(config):
			return []*seqset.Set{new(r.excess.Clone())}
		}
		return nil
	}))
}

// plan returns a task that plans a removal. In its first slice it calls predict, which returns the parts of which the consumers are
// notified one after the other.
func (r *Remover) plan(predict func() []*seqset.Set) Task {
	return func(budget int) bool {
		if predict != nil {
			parts := slices.DeleteFunc(predict(), func(part *seqset.Set) bool { return part.Len() == 0 })
			var all seqset.Set
			for _, part := range parts {
				all.Unite(part)
			}
			r.index.PlanRemoval(&all)
			r.consumers.ExpectRemovals(parts...)
			predict = nil
		}
		return r.index.StepPlan(budget) && r.consumers.StepExpected(budget)
	}
}

// ReleasePrepared discards the results of all tasks.
func (r *Remover) ReleasePrepared() {
	r.surplus = nil
	r.index.DropPlan()
	r.consumers.DropExpected()
}
