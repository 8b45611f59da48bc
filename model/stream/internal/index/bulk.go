package index

import (
	"math"

	"weir/model/cost"
	"weir/model/seqset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
	"weir/spec/assert"
)

// A purge, a rollup or a lowered limit can remove millions of messages. It has three phases:
//
//  1. PlanRemoval computes, in slices, what each page loses and which subjects end. It changes nothing.
//  2. RemoveAll commits the plan, at a cost per page rather than per message.
//  3. Reclaim releases the memory of subjects, schedules and counters, in slices.
//
// Only the second phase is observable: reads, digests and checkpoints are exact at all times. The other two are optional, so replicas need
// not agree on them. RemoveAll does whatever planning is missing, and a subject is brought up to date when it is accessed.

// SliceDefault is the default budget of one slice of long work, in visits to a message or a subject.
const SliceDefault = cost.SliceVisits

// removeEachCost is how many single removals take about as long as subtracting a set from one subject.
const removeEachCost = 16

// removalEffort is the Effort for each message or subject of a removal. It includes the work that follows in the message store.
const removalEffort = uint64(cost.RemoveMessage / cost.Examine)

// removal is the plan for removing a set of messages.
type removal struct {
	gone seqset.Set
	// pagesLeft, chunksLeft and subjectsLeft hold the numbers and IDs that have yet to be examined.
	pagesLeft, chunksLeft, subjectsLeft seqset.Set
	// collects is set if the affected subjects are found by reading the rows of gone.
	collects bool
	// schedules is the digest of the schedules for which the cuts are valid.
	schedules timetable.Sum

	cuts map[uint64]*cut // by page number
	// losses says what the tallies of a chunk lose, and deductions the same for those of a subject.
	losses     map[uint64]loss
	deductions map[uint32]deduction
	// shrunk holds the IDs of the subjects that may lose messages, and emptied the IDs of those that lose all.
	shrunk, emptied seqset.Set
}

// cut is the part of a page that a removal takes, with its shares of the totals and digests.
type cut struct {
	bits                 bitmap
	live                 int
	bytes, sum, counters uint64
	schedules            timetable.Sum
}

// loss is the part of a chunk that a removal takes: all of it, or so many tallied messages of each subject.
type loss struct {
	all    bool
	counts map[uint32]uint32
}

// deduction holds the arguments of Messages.deduct.
type deduction struct {
	from   int
	counts []uint32
}

// Few returns the number of messages up to which a removal leaves no work for later.
func (x *Index) Few() uint64 { return uint64(x.Slice / 16) }

// PlanRemoval announces that RemoveAll will probably be called with the messages in gone. StepPlan does the work.
func (x *Index) PlanRemoval(gone *seqset.Set) {
	if x.plan = nil; gone.Len() > uint64(x.Slice) {
		x.plan = x.newRemoval(gone)
	}
}

// StepPlan does one slice of the planning and reports whether none is left.
func (x *Index) StepPlan(budget int) (done bool) {
	return x.plan == nil || x.examine(x.plan, budget) && x.StepCensuses(budget)
}

// DropPlan discards a plan that RemoveAll has not used, and what ExpectSubject has found.
func (x *Index) DropPlan() {
	x.plan = nil
	x.search = nil
}

// newRemoval starts a plan, and chooses the cheapest way to find the affected subjects.
func (x *Index) newRemoval(gone *seqset.Set) *removal {
	r := &removal{gone: gone.Clone(), cuts: make(map[uint64]*cut), schedules: x.Schedules.Digest()}
	r.losses, r.deductions = make(map[uint64]loss), make(map[uint32]deduction)
	for seq, ok := gone.First(); ok; seq, ok = gone.Next((seq/pageRows + 1) * pageRows) {
		r.pagesLeft.Add(seq / pageRows)
		r.chunksLeft.Add(seq / chunkSeqs)
	}
	switch subjects, left := uint64(x.Subjects.Len()), x.Len()-gone.Len(); {
	case left < min(subjects, uint64(x.Slice)): // all subjects end, except those of the few remaining messages
		r.emptied = x.Subjects.IDs()
		kept := x.live.Clone()
		kept.Subtract(gone)
		for seq, ok := kept.First(); ok; seq, ok = kept.Next(seq + 1) {
			r.subjectsLeft.Add(uint64(x.SubjectID(seq)))
		}
	case subjects <= gone.Len():
		r.subjectsLeft = x.Subjects.IDs()
	default:
		r.collects = true
	}
	return r
}

// invalidate discards the findings about the page, the chunk and the subject of a message.
func (r *removal) invalidate(seq uint64, subjectID uint32) {
	r.pagesLeft.Add(seq / pageRows)
	r.chunksLeft.Add(seq / chunkSeqs)
	r.subjectsLeft.Add(uint64(subjectID))
}

// examine continues a plan and reports whether it is complete.
func (x *Index) examine(r *removal, budget int) (done bool) {
	defer func(before int) { x.effort += uint64(before-budget) * removalEffort }(budget)
	return r.pagesLeft.Drain(&budget, func(number uint64) int { return x.examinePage(r, number) }) &&
		r.chunksLeft.Drain(&budget, func(chunk uint64) int { return x.examineChunk(r, chunk) }) &&
		r.subjectsLeft.Drain(&budget, func(id uint64) int { return x.examineSubject(r, id) })
}

func (x *Index) examinePage(r *removal, number uint64) (cost int) {
	first, last := number*pageRows, number*pageRows+pageRows-1
	c := &cut{live: int(r.gone.CountRange(first, last))}
	if c.live == 0 {
		delete(r.cuts, number)
		return 1
	}
	r.cuts[number] = c
	p := x.pages.find(number)
	whole, annotated := c.live == p.live, x.Schedules.Len() > 0 || x.Counters.Len() > 0
	if whole {
		if c.bits, c.bytes, c.sum = *p.bits, p.bytes, p.sum; !r.collects && !annotated {
			return len(c.bits)
		}
	}
	for seq, ok := r.gone.Next(first); ok && seq <= last; seq, ok = r.gone.Next(seq + 1) {
		i := int(seq % pageRows)
		row := p.row(i)
		if r.collects {
			r.subjectsLeft.Add(uint64(row.subject))
		}
		if annotated {
			c.schedules = c.schedules.Plus(x.Schedules.Share(seq))
			c.counters += x.Counters.Share(seq)
		}
		if !whole {
			text := x.Subjects.Text(row.subject)
			c.bits.set(i)
			c.bytes += x.Accounted(len(text), row.size)
			c.sum += hashMessage(seq, row, digest.Text(text)) + hashTTL(seq, p.ttl(i))
		}
	}
	return len(c.bits) + c.live
}

func (x *Index) examineChunk(r *removal, chunk uint64) (cost int) {
	first, last := chunk*chunkSeqs, chunk*chunkSeqs+chunkSeqs-1
	delete(r.losses, chunk)
	if x.talliedIn[chunk] == nil {
		return 1
	}
	gone := r.gone.CountRange(first, last)
	if gone == x.live.CountRange(first, last) {
		r.losses[chunk] = loss{all: true}
		return 1
	}
	counts := make(map[uint32]uint32)
	for seq, ok := r.gone.Next(first); ok && seq <= last; seq, ok = r.gone.Next(seq + 1) {
		if p, index := x.pages.locate(seq); p.tallied != nil && p.tallied.has(index) {
			counts[p.subject(index)]++
		}
	}
	r.losses[chunk] = loss{counts: counts}
	return 1 + int(gone)
}

func (x *Index) examineSubject(r *removal, id uint64) (cost int) {
	seqs := x.Subjects.Seqs(uint32(id))
	delete(r.deductions, uint32(id))
	emptied, cost := seqs.Len() > 0, 1
	if seqs.tallied != nil {
		d, lost := r.deductionFor(seqs.tallied)
		if lost > 0 {
			r.deductions[uint32(id)] = d
		}
		emptied = lost == seqs.tallied.count
		cost += len(d.counts) / talliesPerVisit
	}
	if last, ok := seqs.listed.Last(); ok {
		emptied = emptied && r.gone.Contains(last) && seqs.Len() <= r.gone.Len()
	}
	if seqs.Len() > 1 && seqs.listed.Len() > 0 {
		r.shrunk.Add(id)
		if emptied {
			rest := seqs.listed.Clone()
			rest.Subtract(&r.gone)
			emptied = rest.Len() == 0
			cost += SetCost(seqs.listed.Len())
		}
	}
	if emptied {
		r.emptied.Add(id)
	} else {
		r.emptied.Remove(id)
	}
	return cost
}

// deductionFor returns what the tallies of a subject lose, and the sum of that. All chunks must have been examined.
func (r *removal) deductionFor(t *tallied) (d deduction, lost uint64) {
	first, _ := r.gone.First()
	last, _ := r.gone.Last()
	d.from = t.from(first)
	for _, tally := range t.tallies[d.from:] {
		if tally.first > last {
			break
		}
		count := tally.count
		if l := r.losses[tally.chunk()]; !l.all {
			count = l.counts[t.id]
		}
		d.counts = append(d.counts, count)
		lost += uint64(count)
	}
	return d, lost
}

// SetCost estimates the cost of changing the set of a subject with so many messages, in the unit of SliceDefault.
func SetCost(messages uint64) int { return 4 + int(messages/8) }

// RemoveAll has the same outcome as calling Remove for each message in gone. It may leave work for Reclaim.
func (x *Index) RemoveAll(gone *seqset.Set) {
	subjects, small := uint64(x.Subjects.Len()), gone.Len() <= uint64(x.Slice)
	// A small removal is faster in bulk only if the subjects are few, or if each has few messages.
	few, short := subjects*removeEachCost < gone.Len(), gone.Len() > x.Few() && x.Len() <= 2*subjects
	// A census follows single removals, but it has to be completed before one in bulk.
	if small && !few && !short || len(x.censuses) > 0 && gone.Len() < subjects/4 {
		for seq, ok := gone.First(); ok; seq, ok = gone.Next(seq + 1) {
			x.remove(seq, gone.Len() > x.Few())
		}
		x.effort += gone.Len() * removalEffort
		return
	}
	x.completeCensuses()
	reclaimed := !x.Reclaimable()
	r := x.takePlan(gone)
	x.examine(r, math.MaxInt)
	x.commit(r)
	if small && few && reclaimed {
		x.Reclaim(x.Slice)
	}
}

// takePlan returns the announced plan, corrected to remove gone. It starts a new one if the announcement was far off.
func (x *Index) takePlan(gone *seqset.Set) *removal {
	r := x.plan
	if x.plan = nil; r == nil || r.schedules != x.Schedules.Digest() {
		return x.newRemoval(gone)
	}
	differing := gone.Clone()
	differing.Subtract(&r.gone)
	r.gone.Subtract(gone)
	if differing.Unite(&r.gone); differing.Len() > gone.Len()/2 {
		return x.newRemoval(gone)
	}
	for seq, ok := differing.First(); ok; seq, ok = differing.Next(seq + 1) {
		r.invalidate(seq, x.SubjectID(seq))
	}
	r.gone = gone.Clone()
	return r
}

// commit carries out a complete plan.
func (x *Index) commit(r *removal) {
	left := x.live.Len() - r.gone.Len()
	x.live.Subtract(&r.gone)
	assert.True(x.live.Len() == left, "removed messages exist", x.live.Len(), left)
	var messages, counters uint64
	var schedules timetable.Sum
	for number, c := range r.cuts { // order-free: each page changes on its own, and sums commute
		messages, schedules, counters = messages+uint64(c.live), schedules.Plus(c.schedules), counters+c.counters
		p := x.pages.find(number)
		x.addTotals(p, -c.bytes, -c.sum)
		x.dirty.Add(section.Live | number/chunkPages)
		p.live -= c.live
		if p.live > 0 {
			*p.ownBits() = p.bits.without(&c.bits)
		}
		x.shrinkPage(number, p)
	}
	assert.True(messages == r.gone.Len(), "a plan covers all removed messages", messages, r.gone.Len())
	x.Schedules.RemoveAll(&r.gone, schedules)
	x.Counters.RemoveAll(&r.gone, counters)
	x.dirty.AddAll(section.AppendIDs(nil, section.Subjects, &r.emptied, subjectChunk))
	for id, d := range r.deductions { // order-free: each subject changes on its own
		x.Subjects.row(id).seqs.deduct(d.from, d.counts)
	}
	x.Subjects.removeAll(r)
	if subjects := uint64(x.Subjects.Len()); subjects <= x.Few() && subjects < r.emptied.Len() {
		x.Subjects.reindex() // much cheaper than deleting the others from the tree
	}
	x.findFirst()
}

// Reclaimable reports whether Reclaim has work.
func (x *Index) Reclaimable() bool {
	return x.Subjects.stale.Len() > 0 || x.Schedules.Reclaimable() || x.Counters.Reclaimable()
}

// Reclaim releases one slice of the memory that RemoveAll has left behind.
func (x *Index) Reclaim(budget int) {
	x.Subjects.reclaim(&budget)
	x.Schedules.Reclaim(&budget)
	x.Counters.Reclaim(&budget)
}
