package seqset

// Select returns the sequence with a rank between 1 and Len(); the lowest has rank 1. It is the inverse of Rank.
func (s *Set) Select(rank uint64) uint64 {
	first, _ := s.First()
	last, _ := s.Last()
	for first < last {
		mid := first + (last-first)/2
		if s.Rank(mid) >= rank {
			last = mid
		} else {
			first = mid + 1
		}
	}
	return first
}
