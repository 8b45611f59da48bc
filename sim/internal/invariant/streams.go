package invariant

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/spec/ident"
)

// WasQueue reports whether a stream of that name has had work-queue or interest retention at any time of the run.
func (ch *Checker) WasQueue(name string) bool { return slices.Contains(ch.queues, name) }

// noteRetention records the policy of a stream that was created or updated. s may be nil.
func (ch *Checker) noteRetention(s *stream.Machine) {
	if s != nil && s.Config().Retention != jsapi.LimitsRetention && !ch.WasQueue(s.Config().Name) {
		ch.queues = append(ch.queues, s.Config().Name)
	}
}

// Stores reports whether a running replica of the named stream has the message with a sequence.
func (ch *Checker) Stores(name string, seq uint64) bool {
	holds := func(h hosted) bool {
		s, ok := h.replica.Machine().(*stream.Machine)
		if !ok || s.Config().Name != name {
			return false
		}
		_, stored := s.Get(seq)
		return stored
	}

	groups, of := ch.replicas()
	return slices.ContainsFunc(groups, func(group ident.Group) bool { return slices.ContainsFunc(of[group], holds) })
}

// LastSeq returns the highest last sequence among the running replicas of the named stream.
func (ch *Checker) LastSeq(name string) (last uint64) {
	groups, of := ch.replicas()
	for _, group := range groups {
		for _, h := range of[group] {
			if s, ok := h.replica.Machine().(*stream.Machine); ok && s.Config().Name == name {
				last = max(last, s.State().LastSeq)
			}
		}
	}
	return last
}
