package stream

import (
	"iter"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/header"
	"weir/model/stream/internal/index"
	"weir/model/stream/query"
	"weir/model/subject"
)

// The work of an atomic batch beyond storing its messages is counted in visits of one cost.Examine each, as searches count it.
const (
	// batchVisitsMax bounds the work of the searches and rollups of a batch, in the step that applies it.
	batchVisitsMax = 4096 * reportVisits
	// memberVisits is what each message adds to that bound, so that all may roll up a short history.
	memberVisits = 2 * removalVisits

	searchVisits  = int(cost.Search / cost.Examine)
	removalVisits = int(cost.RemoveMessage / cost.Examine)
	subjectVisits = int(cost.RemoveSubject / cost.Examine)
	reportVisits  = int(cost.Terminate / cost.Examine)
)

// batchTerminationsMax bounds the unacknowledged messages, over all consumers, that the limits of a stream terminate for one batch. Only
// the first of them get an advisory, which is most of the cost.
const batchTerminationsMax = 32 << 10

// unseenVisits is the work that messages may add to a batch if they are applied after it was estimated.
const unseenVisits = 8192

// BatchTolerance reports whether the cost of an atomic batch depends much on the commands ahead of it: it has several rollups or searches,
// or it may evict what many consumers are about to be sent. If so, its estimate holds only while at most unapplied commands precede it
// that are not applied yet. storing is the size of the batch and of the messages ahead of it.
func (e *Estimator) BatchTolerance(members command.Members, storing uint64) (unapplied int, depends bool) {
	coming := storing / e.reader.Size(1, 0, 0) // at most
	if e.consumers.Many() && uint64(e.consumers.Acking())*(e.index.Len()+coming) > batchTerminationsMax && e.mayEvict(coming, storing) {
		return 0, true
	}
	dependent, searches := 0, 0
	for to, hdr, _, ok := members.Next(); ok; to, hdr, _, ok = members.Next() {
		member := incoming{to, hdr}
		if !member.depends(e) {
			continue
		}
		dependent++
		if member.expectedPattern(e) != "" || subject.HasWildcard(e.storedSubject(to)) {
			searches++
		}
	}
	return unseenVisits / (searches + removalVisits), dependent > 1
}

// depends reports whether a message is a rollup or needs a search.
func (in incoming) depends(e *Estimator) bool {
	return len(in.hdr) > 0 && (e.head.config.AllowRollup && len(header.Get(in.hdr, header.Rollup)) > 0 || in.expectedPattern(e) != "")
}

// BatchEstimate is the cost of an atomic batch.
type BatchEstimate struct {
	// Fits is set if the batch can be applied in one short step.
	Fits bool
	// Evicts is set if it does not fit because of the messages that limits would remove.
	Evicts bool
	// Fragile is set if the estimate relies on preparing a message other than the first rollup or search. Any message that is not applied yet could
	// make an earlier one costly, which would then be prepared instead.
	Fragile bool
	// Visits is the work of its searches and rollups, and at least that of the estimate. Counting stops once the batch does not fit.
	Visits int
	// Scanned is the ScanLength of its first costly message. That does not count as Visits, because PrepareEntry does the work beforehand.
	Scanned int

	messages int
	prepared bool
}

// EstimateBatch returns the cost of applying an atomic batch to the stream as it is now.
func (e *Estimator) EstimateBatch(members command.Members) (batch BatchEstimate) {
	budget, dependent := batchVisitsMax, 0
	own := ownSubjects{unread: members}
	remaining := members
	for to, hdr, _, ok := remaining.Next(); ok && budget >= 0; to, hdr, _, ok = remaining.Next() {
		member := incoming{to, hdr}
		batch.messages++
		budget += memberVisits
		if !member.depends(e) {
			continue
		}
		dependent++
		if batch.prepared || !e.large() {
			budget -= member.searchCost(e, budget)
		} else if costly, searched := member.costlyInBatch(e); costly {
			batch.prepared, batch.Fragile, batch.Scanned = true, dependent > 1, e.ScanLength(to, hdr)
			continue
		} else {
			budget -= searched
		}
		if pattern := member.chargeRollup(e, &budget); pattern != "" {
			own.read(e, batch.messages-1)
			own.chargeRollup(e, pattern, &budget)
		}
	}
	batch.Evicts = budget >= 0 && e.consumers.Many() && e.consumers.AckPending() > batchTerminationsMax &&
		e.remover.TerminatesMore(batchTerminationsMax, e.storedMembers(members), e.head.config)
	batch.Fits, batch.Visits = budget >= 0 && !batch.Evicts, batchVisitsMax+batch.messages*memberVisits-budget
	return batch
}

// storedMembers yields the subjects under which the messages of a batch are stored, and their sizes.
func (e *Estimator) storedMembers(members command.Members) iter.Seq2[[]byte, uint64] {
	return func(yield func([]byte, uint64) bool) {
		for to, hdr, payload, ok := members.Next(); ok; to, hdr, payload, ok = members.Next() {
			if to = e.storedSubject(to); !yield(to, e.sizeWithInheritedTTL(to, hdr, payload)) {
				return
			}
		}
	}
}

// BatchStartsEntry is StartsEntry for an atomic batch that fits.
func (e *Estimator) BatchStartsEntry(batch BatchEstimate) bool {
	return e.overflows(cost.Of(batch.messages, cost.Command)+cost.Of(batch.Visits, cost.Examine)) || batch.prepared
}

// ownSubjects holds the subjects of the first messages of a batch. They are stored by the time a later wildcard rollup searches the stream.
type ownSubjects struct {
	tree   subject.Tree // its values are not used
	count  int
	unread command.Members
}

// read adds subjects until it has those of count messages.
func (o *ownSubjects) read(e *Estimator, count int) {
	for ; o.count < count; o.count++ {
		to, _, _, _ := o.unread.Next()
		o.tree.Put(e.storedSubject(to), 0)
	}
}

// chargeRollup deducts the visits that these subjects add to the rollup of a pattern.
func (o *ownSubjects) chargeRollup(e *Estimator, pattern string, budget *int) {
	matches := 0
	if !o.tree.Step(subject.NewScan([]string{pattern}), budget, func([]byte, *uint32) bool { matches++; return true }) {
		*budget = -1
	}
	if matches > 0 {
		*budget -= matches*(subjectVisits+removalVisits) + e.consumers.Len()
	}
}

// costlyInBatch reports whether a message of a batch in a large stream needs PrepareEntry, and the visits that it took to find that out.
// Unlike Costly it uses no cache, so the leader and all replicas agree.
func (in incoming) costlyInBatch(e *Estimator) (costly bool, searched int) {
	searched = in.searchCost(e, shortScan)
	return searched > shortScan || e.largeRollup(in.to, in.hdr) != "", searched
}

// searchCost returns the visits that checking the expected sequence of a message needs. It stops counting above most.
func (in incoming) searchCost(e *Estimator, most int) int {
	if pattern := in.expectedPattern(e); pattern != "" {
		return searchVisits + query.NewestCost(e.index, pattern, most)
	}
	return 0
}

// chargeRollup deducts the visits that the rollup of a message needs. It stops counting once the budget is negative. It returns
// the subject of the rollup if that has wildcards.
func (in incoming) chargeRollup(e *Estimator, budget *int) (pattern string) {
	if !e.head.config.AllowRollup || !header.EqualFold(header.Get(in.hdr, header.Rollup), header.RollupSubject) {
		return "" // only the first message may roll up everything
	}
	subjects, gone := &e.index.Subjects, &e.gone
	if to := e.storedSubject(in.to); subject.HasWildcard(to) {
		defer gone.Clear()
		pattern, *budget = string(to), *budget-searchVisits
		collect := func(_ string, seqs *index.Messages) bool {
			if *budget -= subjectVisits + int(seqs.Len())*removalVisits; *budget >= 0 {
				gone.Unite(seqs.Set())
			}
			return true
		}
		if !subjects.Step(subject.NewScan([]string{pattern}), budget, collect) {
			*budget = -1
		}
	} else if id := subjects.Find(to); id != index.NoSubject {
		seqs := subjects.Seqs(id)
		*budget -= int(seqs.Len()) * removalVisits
		if *budget >= 0 {
			gone = seqs.Set()
		}
	}
	if *budget >= 0 {
		visits, reports := e.remover.ConsumerVisits(gone)
		*budget -= visits + reports*reportVisits
	}
	return pattern
}
