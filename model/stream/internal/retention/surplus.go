package retention

import (
	"weir/model/consumer"
	"weir/model/seqset"
	"weir/model/stream/internal/index"
)

// surplus is a search for the messages that a new per-subject limit removes, and for those that then still exceed the total limits.
type surplus struct {
	index  *index.Index
	state  uint64 // digest of the index, which must not change during the search
	spared uint64 // number of spared messages, which depends on the configuration too
	limit  uint64
	totals totals

	left   seqset.Set    // IDs of the subjects that have yet to be visited
	seqs   seqset.Set    // messages beyond limit
	search *index.Oldest // fills seqs

	// The other messages are counted from the newest down to at, until they exceed totals. oldest receives the rest.
	at     uint64
	kept   totals
	oldest seqset.Set
}

func newSurplus(x *index.Index, limit uint64, most totals) *surplus {
	s := &surplus{index: x, state: x.Digest(0), spared: x.Spared().Len(), limit: limit, totals: most, left: x.Subjects.IDs(), at: x.Last()}
	s.search = x.NewOldest(&s.seqs)
	return s
}

// step does one slice of the search and reports whether it is complete.
func (s *surplus) step(budget int) (done bool) {
	if !s.left.Drain(&budget, s.visitSubject) || !s.search.Step(&budget) {
		return false
	}
	s.seqs.Subtract(s.index.Spared())
	// If no subject is over its limit, enforceTotals finds the oldest messages faster. It also knows how to pass over spared ones.
	return s.seqs.Len() == 0 || s.spared > 0 || !s.totals.exceededBy(s.index) || s.findOldest(budget)
}

func (s *surplus) visitSubject(id uint64) (cost int) {
	seqs := s.index.Subjects.Seqs(uint32(id))
	if seqs.Len() <= s.limit {
		return 1
	}
	oldest := seqs.Len() - s.limit
	// A spared message does not count. If it is among the oldest, step takes it out of the result.
	if spared := s.index.SparedOn(uint32(id)); spared != 0 && spared > seqs.Select(oldest) {
		oldest--
	}
	if oldest == 0 {
		return 1
	}
	return s.search.Want(uint32(id), oldest)
}

func (s *surplus) findOldest(budget int) (done bool) {
	for x := s.index; budget > 0; budget-- {
		seq, ok := x.Live().Prev(s.at)
		if !ok {
			return true
		}
		if s.at = seq - 1; s.seqs.Contains(seq) {
			continue
		}
		s.kept.msgs++
		s.kept.bytes += x.Accounted(len(x.Subject(seq)), x.Size(seq))
		if s.kept.msgs > s.totals.msgs || s.kept.bytes > s.totals.bytes {
			s.oldest, s.at = x.Below(seq+1), 0
			s.oldest.Subtract(&s.seqs)
		}
	}
	return false
}

// all returns a new set of everything that a complete search has found.
func (s *surplus) all() *seqset.Set {
	all := s.seqs.Clone()
	all.Unite(&s.oldest)
	return &all
}

// removeSurplus removes the result of a complete search. The index does so in one piece, because it plans only one removal ahead.
func (r *Remover) removeSurplus(s *surplus) {
	if s.oldest.Len() == 0 {
		r.removeAll(&s.seqs, consumer.Limited)
		return
	}
	all := s.all()
	r.consumers.Locals.RemovingAll(all, r.departure)
	r.index.RemoveAll(all)
	r.forgetAll(all)
	r.consumers.ForgetFinished(&s.oldest) // these have left the index too, and the consumers are about to count
	r.consumers.RemovedAll(&s.seqs, consumer.Limited)
	r.consumers.RemovedAll(&s.oldest, consumer.Limited)
}
