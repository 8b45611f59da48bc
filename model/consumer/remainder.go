package consumer

import (
	"slices"

	"weir/model/seqset"
)

// One purge can take millions of pending, exhausted and selected messages from the consumers of a stream. A replica can build what will
// remain in slices beforehand, so that the purge only swaps it in. That is not replicated state: the outcome is the same without it.

// remainder is what a consumer keeps after a removal that is expected.
type remainder struct {
	removed *seqset.Set
	// source is the set before the removal, and basis its hash. next is the position in its entries at which the work continues.
	source *pendingSet
	basis  uint64
	next   int
	done   bool

	pending   pendingSet
	lost      seqset.Set // the pending messages in removed, or those that update drops
	exhausted hashedSet  // the exhausted messages in removed
	skip      skipRemainder
	// update is set if the command is no removal but an update.
	update *update
}

// Remainders are the outcomes of the removals that a consumer expects, in order.
type Remainders struct{ list []*remainder }

// RemovalCost estimates how many messages of a consumer an unprepared removal visits.
func (s *State) RemovalCost(removed *seqset.Set) int {
	cost := min(s.exhausted.seqs.Len()+uint64(s.skip.live), removed.Len())
	if p := &s.pending; p.live > 0 {
		cost += min(uint64(p.live), removed.CountRange(p.first().seq, p.entries[len(p.entries)-1].seq))
	}
	return int(cost)
}

// ExpectRemovals announces that the next command removes these sets in this order, or resets the consumer to the start of the first.
// The sets must not be modified. The caller must Step the result, and Drop it after the command.
func (s *State) ExpectRemovals(sets []*seqset.Set) *Remainders {
	rs, source, skip := &s.remainders, &s.pending, &s.skip
	rs.Drop()
	for _, removed := range sets {
		r := &remainder{removed: removed, source: source, skip: skipRemainder{source: skip}}
		r.exhausted.expect(intersection(&s.exhausted.seqs, removed))
		rs.list, source, skip = append(rs.list, r), &r.pending, &r.skip.kept
	}
	return rs
}

// Step continues the work, deducts the messages that it visits from budget, and reports whether it is complete. The consumer must not
// change between two calls.
func (rs *Remainders) Step(budget *int) (done bool) {
	return !slices.ContainsFunc(rs.list, func(r *remainder) bool {
		return !r.exhausted.step(budget) || !r.skip.step(r.removed, budget) || !r.step(budget)
	})
}

// Drop discards the work.
func (rs *Remainders) Drop() { rs.list = nil }

func (r *remainder) step(budget *int) (done bool) {
	from := r.source
	if r.next == 0 {
		r.next, r.basis = from.head, from.hash
		r.pending.entries = slices.Grow(r.pending.entries, from.live)
		if from.chains != nil {
			r.pending.chains = newSubjectChains(from.chains.log)
		}
	}
	for ; r.next < len(from.entries) && *budget > 0; r.next++ {
		*budget--
		switch e := from.entries[r.next]; {
		case e.phase == gone:
		case r.removed.Contains(e.seq), r.update != nil && r.update.drops(&e):
			r.lost.Add(e.seq)
		default:
			r.keep(e)
		}
	}
	r.done = r.next == len(from.entries)
	return r.done
}

// keep copies an entry that outlives the removal. If it was held, and all its predecessors are removed, it is queued.
func (r *remainder) keep(e entry) {
	if chains := r.source.chains; chains != nil {
		if l, linked := chains.links[e.seq]; linked {
			r.pending.chains.add(e.seq)
			if e.phase == held && l.prev != 0 && !r.pending.blocked(e.seq) {
				e.phase = queued
			}
		}
	}
	if r.update != nil {
		r.update.anticipate(&e, r.pending.blocked(e.seq))
	}
	r.pending.restore(e)
	if e.phase == terminated {
		r.pending.reasons.add(e.seq, r.source.reasons.of(e.seq))
	}
}

// take returns what the removal that is being applied leaves of p, or nil if that is not known.
func (rs *Remainders) take(b *Batch, p *pendingSet) *remainder {
	if len(rs.list) == 0 {
		return nil
	}
	r := rs.list[0]
	if r.removed != b.Expected || !r.done || r.basis != p.hash {
		return nil
	}
	rs.list = rs.list[1:]
	return r
}

// exhausted returns the exhausted messages whose hash has been computed ahead, or nil.
func (rs *Remainders) exhausted() *hashedSet {
	if len(rs.list) == 0 {
		return nil
	}
	return &rs.list[0].exhausted
}

// remove is p.remove for a message that has left the stream. It keeps the remainder valid, because a limit may evict messages just before
// a rollup.
func (rs *Remainders) remove(p *pendingSet, e *entry) (wasFirst bool) {
	seq, before := e.seq, p.hash
	wasFirst = p.remove(e)
	if len(rs.list) > 0 {
		r := rs.list[0]
		r.basis ^= before ^ p.hash
		if kept := r.pending.find(seq); kept != nil {
			r.pending.remove(kept)
		}
	}
	return wasFirst
}

// replace makes the remainder the consumer's pending set. It has the effects of terminating the lost messages in ascending order.
func (r *remainder) replace(s *State, b *Batch, why Removal) {
	for seq, ok := r.lost.First(); ok; seq, ok = r.lost.Next(seq + 1) {
		if e := s.pending.find(seq); e != nil {
			full := b.bulkReports >= BulkReportsMax
			b.reportInBulk(s.id, e, why)
			if full {
				break
			}
		}
	}
	if first := s.pending.first(); first != nil {
		s.pending = r.pending
		s.raiseFloor(r.lost.Contains(first.seq))
	}
}

// dropBelow removes the entries below first and returns the highest of their consumer sequences, or 0. r may be nil.
func (p *pendingSet) dropBelow(b *Batch, first uint64, r *remainder) (cseq uint64) {
	if p.live == 0 || p.first().seq >= first {
		return 0
	}
	last := p.search(first) - 1
	for p.entries[last].phase == gone {
		last--
	}
	cseq = p.entries[last].cseq
	if p.entries[len(p.entries)-1].seq < first {
		p.clear()
	} else if r != nil {
		*p = r.pending
	}
	for e := p.first(); e != nil && e.seq < first; e = p.first() {
		b.Visits++
		p.remove(e)
	}
	return cseq
}

// skipRemainder is what a removal leaves of a skip list. source, basis and kept correspond to the fields of remainder.
type skipRemainder struct {
	source *skipList
	basis  uint64
	kept   skipList
	// gone is the part of source that is removed. It is nil until the work begins, and empty once it has been subtracted from kept.
	gone *hashedSet
}

// seqsPerVisit is how many sequences of a set can be copied or subtracted in the time of one visit, even if they are scattered.
const seqsPerVisit = 64

func (r *skipRemainder) step(removed *seqset.Set, budget *int) (done bool) {
	if r.gone == nil {
		if r.source.live == 0 || *budget <= 0 {
			return r.source.live == 0
		}
		*budget -= r.source.live / seqsPerVisit
		r.basis, r.kept, r.gone = r.source.hash, r.source.clone(), &hashedSet{}
		r.gone.expect(r.source.among(removed))
	}
	if !r.gone.step(budget) {
		return false
	}
	r.kept.subtract(&r.gone.seqs, r.gone.hash)
	*r.gone = hashedSet{}
	return true
}

// replaceSkipList makes l what remains of it, and reports whether that is known. r may be nil.
func (r *remainder) replaceSkipList(l *skipList) bool {
	if r == nil || r.skip.basis != l.hash {
		return false
	}
	*l = r.skip.kept
	return true
}

// hashedSet computes the hash of a set of exhausted messages in slices.
type hashedSet struct {
	seqs, left seqset.Set
	hash       uint64 // of the sequences that are not in left
}

func (h *hashedSet) expect(seqs *seqset.Set) { h.seqs, h.left = seqs.Clone(), seqs.Clone() }

func (h *hashedSet) step(budget *int) (done bool) {
	return h.left.Drain(budget, func(seq uint64) int {
		h.hash ^= mix(seq)
		return 1
	})
}

// hashOf returns the hash of a set. If h, which may be nil, has a similar one, only their difference is visited.
func (h *hashedSet) hashOf(b *Batch, seqs *seqset.Set) (hash uint64) {
	if h != nil && h.left.Len() == 0 {
		missing, extra := seqs.Clone(), h.seqs.Clone()
		missing.Subtract(&h.seqs)
		extra.Subtract(seqs)
		if missing.Unite(&extra); missing.Len() < seqs.Len() {
			hash, seqs = h.hash, &missing
		}
	}
	b.Visits += seqs.Len()
	return hash ^ hashAll(seqs)
}

// intersection returns a new set of the sequences that are in both sets.
func intersection(a, b *seqset.Set) *seqset.Set {
	both, onlyA := a.Clone(), a.Clone()
	onlyA.Subtract(b)
	both.Subtract(&onlyA)
	return &both
}
