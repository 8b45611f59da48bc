package index

import "weir/model/rules"

// A setback does not say whether the clock was wrong before it or after it, so it must not make a message older than its timestamp.

// AdoptRules tells the index which version is in force for its stream.
func (x *Index) AdoptRules(v rules.Version) { x.version = v }

// Rules returns the version that AdoptRules has named. Unlike that of the current entry, it is also known right after a checkpoint is loaded.
func (x *Index) Rules() rules.Version { return x.version }

// AgeStart returns the time from which max_age and TTLs count, for a timestamp at a sequence. It decreases only at a setback.
func (x *Index) AgeStart(seq uint64, stamp int64) int64 {
	if x.version.Has(rules.ExpiryByTimestamp) {
		return max(stamp, x.Effective(seq, stamp))
	}
	return x.Effective(seq, stamp)
}

// AgesInOrder reports whether no message from a sequence on can be older than one before it.
func (x *Index) AgesInOrder(from uint64) bool {
	if !x.version.Has(rules.ExpiryByTimestamp) || len(x.timeline) == 0 {
		return true
	}
	seq, ok := x.live.Next(from)
	return !ok || seq > x.timeline[len(x.timeline)-1].through
}

// WalkAging visits the messages to which max_age applies, in order and with their AgeStart, until visit returns false. After one whose age
// starts later than horizon, it continues behind the next setback.
func (x *Index) WalkAging(horizon int64, visit func(seq uint64, start int64) (more bool)) {
	for i := 0; i <= len(x.timeline); i++ {
		from, last := &x.firstAging, x.last
		if i > 0 {
			from = &x.timeline[i-1].firstAging
			*from = max(*from, x.timeline[i-1].through+1)
		}
		if i < len(x.timeline) {
			last = x.timeline[i].through
		}

		*from = x.nextAging(*from, last)
		for seq := *from; seq <= last; seq = x.nextAging(seq+1, last) {
			start := x.AgeStart(seq, x.Time(seq))
			if !visit(seq, start) {
				return
			}
			if start > horizon {
				break
			}
		}
	}
}

// nextAging returns the first message in [first, last] to which max_age applies, or last+1.
func (x *Index) nextAging(first, last uint64) uint64 {
	for seq, ok := x.NextUnspared(first); ok && seq <= last; seq, ok = x.NextUnspared(seq + 1) {
		if x.TTL(seq) != NeverExpires {
			return seq
		}
	}
	return last + 1
}
