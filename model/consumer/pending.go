package consumer

import (
	"math"
	"sort"

	"weir/model/seqset"
	"weir/spec/assert"
)

// phase is the state of a pending message. The values below gone are persisted, and those below queued have a deadline.
type phase uint8

const (
	// waiting: the ack wait or backoff is running.
	waiting phase = iota
	// delayed: the delay of a NAK is running, or a gradual update has left it for Tick to give up.
	delayed
	// queued: it is due for another delivery.
	queued
	// held: it is due, but an older message of its subject is still pending.
	held
	// exceeded: it reached max_deliver and waits for its dead letter.
	exceeded
	// terminated: a client terminated it, and it waits for its dead letter.
	terminated
	// gone: it was removed, and its slot is a gap.
	gone
)

// failed reports whether the message waits for its dead letter.
func (p phase) failed() bool { return p == exceeded || p == terminated }

// entry is a delivered, unacknowledged message.
type entry struct {
	// seq is the sequence of the message, cseq that of its first delivery.
	seq, cseq uint64
	// redeliveredAs is the consumer sequence of the latest redelivery, or 0 if that is unknown or was released. It is not replicated.
	redeliveredAs uint64
	// last is the time of the last delivery, in-progress acknowledgement or late NAK with a delay, in Unix nanoseconds.
	last int64
	// deadline is when the phase times out, or never. For a queued entry it is when that became due, or atFront.
	deadline int64
	// deliveries is the delivery count, excluding released deliveries.
	deliveries uint32
	// interrupted counts those of them that have used up no attempt (repeat.go). Invariant: interrupted <= deliveries.
	interrupted uint16
	phase       phase
	// settled says that a settlement began the ack wait. It has no meaning in the other phases; see isReserved.
	settled bool
}

// attempts returns how many deliveries count against max_deliver and select the backoff.
func (e *entry) attempts() uint64 { return uint64(e.deliveries) - uint64(e.interrupted) }

// atFront takes the place of the time at which a message became due if it has not failed: it was released, held or redirected. Such
// messages go first. They cannot starve the others, as a failure sends each of them to the back.
const atFront = never

// queuedByTime reports whether an entry is queued, and not atFront.
func (e *entry) queuedByTime() bool { return e.phase == queued && e.deadline != atFront }

// turn returns the place of a queued entry among the redeliveries.
func (e *entry) turn() hint {
	if e.deadline == atFront {
		return hint{at: math.MinInt64, seq: e.seq}
	}
	return hint{at: e.deadline, seq: e.seq}
}

// digest is the contribution of an entry to the digest of its set.
func (e *entry) digest() uint64 {
	h := mix(e.seq)
	h = mix(h ^ e.cseq)
	h = mix(h ^ uint64(e.last))
	h = mix(h ^ uint64(e.deadline))
	if e.isReserved() {
		h ^= encodedReserved
	}
	return mix(h ^ uint64(e.interrupted)<<40 ^ uint64(e.deliveries)<<8 ^ uint64(e.phase))
}

// pendingSet holds entries in sequence order. First deliveries ascend, so entries are only appended. Removals, mostly at the front, leave
// gaps until these reach the front or outnumber the entries.
//
// Two heaps order the timers and the redeliveries. Their elements are hints, valid only while the entry agrees with them, so that changing
// an entry never searches a heap.
type pendingSet struct {
	// entries[head:] are in use. Both seq and cseq are strictly ascending.
	entries []entry
	head    int
	// live, queued and redelivered count the entries that are not gone, that are queued, that have deliveries > 1.
	live, queued, redelivered int
	// reserved counts the entries for which isReserved holds.
	reserved int
	// hash is the exclusive or of the digests of the live entries.
	hash uint64
	// deadlines has a hint for each entry with a timer, and redeliveries one for each queued entry. Both may also hold stale hints.
	deadlines    heap
	redeliveries heap
	// failed has the sequences of the entries that wait for their dead letters.
	failed seqset.Set
	// reasons has what the workers said about the terminated ones among them.
	reasons termReasons
	// chains is nil unless the consumer orders per subject.
	chains *subjectChains
}

// slack is the number of gaps or stale hints that never triggers a cleanup.
const slack = 64

// shrinkMin is the capacity at which an empty set releases its memory.
const shrinkMin = 1 << 14

// find returns the entry of seq, or nil. The pointer is valid until the next add.
func (p *pendingSet) find(seq uint64) *entry {
	used := p.entries[p.head:]
	if len(used) == 0 || seq < used[0].seq || seq > used[len(used)-1].seq {
		return nil
	}
	// If the pending sequences are consecutive, the position can be computed.
	if guess := seq - used[0].seq; guess < uint64(len(used)) && used[guess].seq == seq {
		return used[guess].orNil()
	}
	lo, hi := 0, len(used)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if used[mid].seq < seq {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if used[lo].seq != seq {
		return nil
	}
	return used[lo].orNil()
}

// search returns the position of the first entry or gap at or after seq.
func (p *pendingSet) search(seq uint64) int {
	used := p.entries[p.head:]
	return p.head + sort.Search(len(used), func(i int) bool { return used[i].seq >= seq })
}

func (e *entry) orNil() *entry {
	if e.phase == gone {
		return nil
	}
	return e
}

// first returns the entry with the lowest sequence, or nil.
func (p *pendingSet) first() *entry {
	if p.live == 0 {
		return nil
	}
	return &p.entries[p.head]
}

// add appends an entry that waits for its deadline or is held.
func (p *pendingSet) add(e entry) {
	assert.True(e.phase == waiting || e.phase == held, "an entry starts waiting or held", e.seq)
	if n := len(p.entries); n > p.head {
		assert.True(p.entries[n-1].seq < e.seq, "pending sequences ascend", p.entries[n-1].seq, e.seq)
	}
	if len(p.entries) == cap(p.entries) && len(p.entries)-p.live > p.live+slack {
		p.compact()
	}
	p.entries = append(p.entries, e)
	p.live++
	p.hash ^= e.digest()
	p.schedule(&e)
}

// restore appends a decoded entry in any phase.
func (p *pendingSet) restore(e entry) {
	p.entries = append(p.entries, e)
	p.live++
	p.hash ^= e.digest()
	p.count(&e, 1)
	p.schedule(&e)
}

// compact moves the live entries to the front of the memory.
func (p *pendingSet) compact() {
	kept := p.entries[:0]
	for _, e := range p.entries[p.head:] {
		if e.phase != gone {
			kept = append(kept, e)
		}
	}
	p.entries, p.head = kept, 0
}

// update changes an entry, maintaining the counts, hints and hash.
func (p *pendingSet) update(e *entry, to entry) {
	assert.True(e.seq == to.seq && e.cseq == to.cseq, "an entry keeps its sequences", e.seq, to.seq)
	assert.True(e.phase != gone && to.phase != gone, "a live entry is updated", e.seq)
	p.count(e, -1)
	p.hash ^= e.digest() ^ to.digest()
	*e = to
	p.count(e, 1)
	p.schedule(e)
}

// park moves an entry to a phase without a deadline.
func (p *pendingSet) park(e *entry, in phase) {
	if e.phase == in {
		return
	}
	to := *e
	to.phase, to.deadline = in, never
	p.update(e, to)
}

// enqueue queues an entry that became due at a time, which may be atFront.
func (p *pendingSet) enqueue(e *entry, due int64) {
	to := *e
	to.phase, to.deadline = queued, due
	if to != *e {
		p.update(e, to)
	}
}

// retime recomputes the deadlines of the entries whose ack wait is running.
func (p *pendingSet) retime(r *policy) {
	for i := p.head; i < len(p.entries); i++ {
		if e := &p.entries[i]; e.phase == waiting {
			p.hash ^= e.digest()
			e.deadline = r.deadline(e.last, e.attempts())
			p.hash ^= e.digest()
		}
	}
	p.rebuildDeadlines()
}

func (p *pendingSet) count(e *entry, by int) {
	switch {
	case e.isReserved():
		p.reserved += by
	case e.phase == queued:
		p.queued += by
	case e.phase.failed() && by > 0:
		p.failed.Add(e.seq)
	case e.phase.failed():
		p.failed.Remove(e.seq)
	}
	if e.deliveries > 1 {
		p.redelivered += by
	}
}

// schedule adds an entry's hint to the appropriate heap, or rebuilds that heap if most of it is stale.
func (p *pendingSet) schedule(e *entry) {
	switch {
	case e.phase == queued:
		if p.redeliveries.len() > 2*p.queued+slack {
			p.rebuildRedeliveries()
			return
		}
		p.redeliveries.push(e.turn())
	case e.deadline != never:
		if p.deadlines.len() > 2*p.live+slack {
			p.rebuildDeadlines()
			return
		}
		p.deadlines.push(hint{at: e.deadline, seq: e.seq})
	}
}

func (p *pendingSet) rebuildRedeliveries() {
	p.redeliveries.truncate()
	for i := p.head; i < len(p.entries); i++ {
		if e := &p.entries[i]; e.phase == queued {
			p.redeliveries.add(e.turn())
		}
	}
	p.redeliveries.order()
}

func (p *pendingSet) rebuildDeadlines() {
	p.deadlines.truncate()
	for i := p.head; i < len(p.entries); i++ {
		if e := &p.entries[i]; e.phase < queued && e.deadline != never {
			p.deadlines.add(hint{at: e.deadline, seq: e.seq})
		}
	}
	p.deadlines.order()
}

// remove deletes an entry and reports whether it had the lowest sequence.
func (p *pendingSet) remove(e *entry) (wasFirst bool) {
	assert.True(e.phase != gone, "a live entry is removed", e.seq)
	wasFirst = e == &p.entries[p.head]
	p.count(e, -1)
	p.hash ^= e.digest()
	if e.phase == terminated {
		p.reasons.remove(e.seq)
	}
	e.phase = gone
	p.live--
	if p.chains != nil {
		p.unchain(e.seq)
	}
	if p.live == 0 {
		p.reset()
		return wasFirst
	}
	for p.entries[p.head].phase == gone {
		p.head++
	}
	return wasFirst
}

// reset empties the set, whose entries are all gone.
func (p *pendingSet) reset() {
	assert.True(p.queued == 0 && p.redelivered == 0 && p.reserved == 0, "counts of an empty set are 0", uint64(p.queued), uint64(p.redelivered))
	assert.True(p.hash == 0, "hash of an empty set is 0", p.hash)
	p.entries, p.head = p.entries[:0], 0
	if cap(p.entries) >= shrinkMin {
		p.entries = nil
	}
	p.deadlines.clear()
	p.redeliveries.clear()
}

// clear deletes all entries.
func (p *pendingSet) clear() {
	p.live, p.queued, p.redelivered, p.reserved, p.hash = 0, 0, 0, 0, 0
	p.failed.Clear()
	p.reasons = termReasons{}
	if p.chains != nil {
		clear(p.chains.links)
		clear(p.chains.newest)
	}
	p.reset()
}

// intersect visits the entries whose sequences are in a set, in ascending order. visit may remove its entry. The cost is proportional to
// the smaller of the two sets.
func (p *pendingSet) intersect(set *seqset.Set, visit func(*entry)) {
	const entriesPerSearch = 4
	if p.live == 0 {
		return
	}
	first, last := p.entries[p.head].seq, p.entries[len(p.entries)-1].seq
	if set.CountRange(first, last) > uint64(p.live)/entriesPerSearch {
		for i := p.head; i < len(p.entries); i++ {
			if e := &p.entries[i]; e.phase != gone && set.Contains(e.seq) {
				visit(e)
			}
		}
		return
	}
	for seq, ok := set.Next(first); ok && seq <= last; seq, ok = set.Next(seq + 1) {
		if e := p.find(seq); e != nil {
			visit(e)
		}
	}
}

// worthRebuilding reports whether rebuilding a heap is much cheaper than popping that many stale hints, as after a bulk removal.
func (p *pendingSet) worthRebuilding(stale int) bool {
	const staleMin, entriesPerPop = 4096, 16
	return stale > staleMin+(len(p.entries)-p.head)/entriesPerPop
}

// nextQueued returns the queued entry that became due first, or nil. Equal times come in the order of the sequences.
func (p *pendingSet) nextQueued() *entry {
	for p.redeliveries.len() > 0 {
		top := p.redeliveries.top()
		if e := p.find(top.seq); e != nil && e.phase == queued && e.turn() == top {
			return e
		}
		if p.worthRebuilding(p.redeliveries.len() - p.queued) {
			p.rebuildRedeliveries()
		} else {
			p.redeliveries.pop()
		}
	}
	assert.True(p.queued == 0, "each queued entry has a hint", uint64(p.queued))
	return nil
}

// nextDue returns the entry whose deadline comes first, or nil. Equal deadlines come in the order of the sequences.
func (p *pendingSet) nextDue() *entry {
	for p.deadlines.len() > 0 {
		top := p.deadlines.top()
		if e := p.find(top.seq); e != nil && e.phase < queued && e.deadline == top.at {
			return e
		}
		if p.worthRebuilding(p.deadlines.len() - (p.live - p.queued)) {
			p.rebuildDeadlines()
		} else {
			p.deadlines.pop()
		}
	}
	return nil
}
