package seqset

// Drain uses the set as a list of work. It visits and removes the lowest sequences while the budget is positive, deducts the cost that
// visit returns, and reports whether the set is empty. visit must not modify the set.
func (s *Set) Drain(budget *int, visit func(seq uint64) (cost int)) (empty bool) {
	seq, ok := s.First()
	for ; ok && *budget > 0; seq, ok = s.Next(seq + 1) {
		*budget -= visit(seq)
		if seq+1 == 0 { // the highest possible sequence
			ok = false
			break
		}
	}
	if !ok {
		s.Clear()
	} else if seq > 0 {
		s.RemoveRange(0, seq-1)
	}
	return !ok
}
