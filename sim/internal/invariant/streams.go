package invariant

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/stream"
)

// WasQueue reports whether a stream of that name has had work-queue or interest retention at any time of the run.
func (ch *Checker) WasQueue(name string) bool { return slices.Contains(ch.queues, name) }

// noteRetention records the policy of a stream that was created or updated. s may be nil.
func (ch *Checker) noteRetention(s *stream.Machine) {
	if s != nil && s.Config().Retention != jsapi.LimitsRetention && !ch.WasQueue(s.Config().Name) {
		ch.queues = append(ch.queues, s.Config().Name)
	}
}
