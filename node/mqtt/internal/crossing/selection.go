package crossing

import (
	"cmp"
	"maps"
	"slices"

	"weir/model/marks"
	"weir/model/mqtt"
)

// This file keeps the filters that the other end of a leaf connection has sent. A filter is a subject pattern for which
// that end wants MQTT messages, with a mqtt.Want that says who wants them.
//
// The filters belong in this system's queue for the other end, which is replicated, and gets them by an operation
// (mqtt.SelectLeaf). But they may arrive before this server has taken the queue, and it may lose the queue and take it
// again while the connection lasts. The other end sends each change only once, so the server keeps a copy:
//
//	the other end sends          the selection has   the queue is given
//	the complete list a.>, b.>   a.>, b.>            nothing, because it is not taken yet
//	                             a.>, b.>            all of it (CompleteArgs), once it is taken
//	the change "no more b.>"     a.>                 only that change (ChangeArgs)

// Selection holds the filters that the other end has sent. The zero value is ready to use.
type Selection struct {
	// filters is nil until the other end has sent a complete list.
	filters map[string]mqtt.Want
	// received and slowStreams come with the filters, and are passed on with them; see Frame. received is nil once the
	// queue has seen it.
	received    *marks.List
	slowStreams string
	// outdated is set from Outdate until the other end sends a complete list again.
	outdated bool
}

// Outdate says that the other end now sends its filters over another link. The older filters here must not replace
// those in the queue.
func (s *Selection) Outdate() { s.outdated = true }

// Apply applies a frame of the kind Wanted. It fails if the other end exceeds the bounds, or sends a change before any
// complete list.
func (s *Selection) Apply(f *Frame) error {
	if f.Complete {
		s.filters, s.outdated = map[string]mqtt.Want{}, false
	}
	if s.filters == nil {
		return ErrMalformed
	}

	s.received, s.slowStreams = cmp.Or(f.Received, s.received), f.SlowStreams
	for _, i := range f.Interests {
		s.filters[i.Pattern] = i.Want
		if i.Want == 0 {
			delete(s.filters, i.Pattern)
		}
	}
	if s.exceedsBounds() {
		return ErrMalformed
	}
	return nil
}

// exceedsBounds reports whether the other end has sent more filters than the protocol allows.
func (s *Selection) exceedsBounds() bool {
	bytes := 0
	for pattern := range s.filters { // order-free: a sum
		bytes += len(pattern)
	}
	return len(s.filters) > FiltersMax || bytes > FilterBytesMax
}

// ChangeArgs returns the arguments of the operation mqtt.SelectLeaf, which gives filters to the queue. They cover the
// frame f, which has just been applied. The result is nil if the selection has no current filters.
func (s *Selection) ChangeArgs(f *Frame) *mqtt.LeafArgs {
	if !s.isCurrent() {
		return nil
	}
	return &mqtt.LeafArgs{Interests: f.Interests, Whole: f.Complete, Received: s.received, SlowStreams: s.slowStreams}
}

// CompleteArgs is like ChangeArgs, but covers all filters, which then replace those in the queue.
func (s *Selection) CompleteArgs() *mqtt.LeafArgs {
	if !s.isCurrent() {
		return nil
	}
	args := &mqtt.LeafArgs{Whole: true, Received: s.received, SlowStreams: s.slowStreams}
	for _, pattern := range slices.Sorted(maps.Keys(s.filters)) {
		args.Interests = append(args.Interests, mqtt.Interest{Pattern: pattern, Want: s.filters[pattern]})
	}
	return args
}

// isCurrent reports whether a complete list has come, and is not outdated.
func (s *Selection) isCurrent() bool { return s.filters != nil && !s.outdated }

// Recorded says that the queue has applied a result of ChangeArgs or CompleteArgs. The other end's report of what it
// has received is then used up. If it were submitted again later, it would lack the newer messages, and the queue would
// conclude that the other end has lost them.
func (s *Selection) Recorded(args *mqtt.LeafArgs) {
	if args.Received != nil && s.received != nil && args.Received.Sum() == s.received.Sum() {
		s.received = nil
	}
}
