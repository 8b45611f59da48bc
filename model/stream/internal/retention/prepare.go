package retention

import (
	"cmp"
	"math"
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
	if r.frozen(config) {
		return nil
	}
	if limit := r.newSubjectLimit(old, config); limit > 0 {
		r.surplus = newSurplus(r.index, limit, r.totalLimits(config))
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

// PrepareEviction returns the work that can precede storing a message of that size, or nil if there is little.
func (r *Remover) PrepareEviction(size uint64, config *jsapi.StreamConfig) Task {
	most := r.totalLimits(config)
	if size > most.bytes || r.index.Bytes() <= most.bytes-size {
		return nil
	}
	r.index.Excess(most.msgs-1, most.bytes-size, &r.excess)
	if r.excess.Len() <= removeEachMax {
		return nil
	}
	return r.planIfCostly(new(r.excess.Clone()))
}

// predictedPages is for how many pages of the index expiring TTLs are predicted. Each copies the pending messages once more.
const predictedPages = 8

// PrepareTick returns the work that can precede Tick, or nil if there is little.
func (e *Expiry) PrepareTick(now int64, span uint64) Task {
	span = cmp.Or(span, math.MaxUint64)
	var parts []*seqset.Set
	var aged seqset.Set
	predict := func() {
		if e.separateMarked(); e.expired.Len() > removeEachMax {
			parts = append(parts, new(e.expired.Clone()))
		}
	}
	if e.maxAge() != 0 {
		e.span = span
		e.findAged(now)
		predict()
		aged = e.expired.Clone()
		for _, seq := range e.marked {
			aged.Add(seq)
		}
	}
	if !e.ttlsRun() {
		return e.remover.planIfCostly(parts...)
	}

	e.span = span
	limit := e.limit()
	for _, page := range e.index.ExpiringPages(now, predictedPages) {
		e.index.Expired(page, now, limit, &e.expired)
		e.expired.Subtract(&aged)
		limit -= int(e.expired.Len())
		if predict(); !e.endPage() {
			break
		}
	}
	return e.remover.planIfCostly(parts...)
}

// unplannedSlices is how many slices of visits a removal by a limit may cost without a plan. A plan copies all that a consumer has
// pending, which is wasteful for the small removals of a stream that runs at its limit.
const unplannedSlices = 4

// planIfCostly is like plan for known parts. It returns nil if the consumers lose little.
func (r *Remover) planIfCostly(parts ...*seqset.Set) Task {
	visits := 0
	for _, part := range parts {
		visits += r.consumers.RemovalCost(part) - r.consumers.Len() // a plan does not save the visit of the consumer itself
	}
	if visits <= unplannedSlices*r.index.Slice {
		return nil
	}
	return r.plan(func() []*seqset.Set { return parts })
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
