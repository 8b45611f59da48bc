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
// (mqtt.SetLeafFilters). But they may arrive before this server has taken the queue, and it may lose the queue and take
// it again while the connection lasts. The other end sends each change only once, so the server keeps a copy:
//
//	the other end sends          the copy has        the queue is given
//	the complete list a.>, b.>   a.>, b.>            nothing, because it is not taken yet
//	                             a.>, b.>            all of it (CompleteArgs), once it is taken
//	the change "no more b.>"     a.>                 only that change (ChangeArgs)

// IncomingFilters holds the filters that the other end has sent. The zero value is ready to use.
type IncomingFilters struct {
	// filters is nil until the other end has sent a complete list.
	filters map[string]mqtt.Want
	// receivedPositions and slowStreams come with the filters, and are passed on with them; see Frame.
	// receivedPositions is nil once the queue has seen it.
	receivedPositions *marks.List
	slowStreams       string
	// outdated is set from MarkOutdated until the other end sends a complete list again.
	outdated bool
}

// MarkOutdated says that the other end now sends its filters over another link. The older filters here must not replace
// those in the queue.
func (in *IncomingFilters) MarkOutdated() { in.outdated = true }

// Apply applies a FiltersFrame. It fails if the other end exceeds the bounds, or sends a change before any
// complete list.
func (in *IncomingFilters) Apply(f *Frame) error {
	if f.IsCompleteList {
		in.filters, in.outdated = map[string]mqtt.Want{}, false
	}
	if in.filters == nil {
		return ErrMalformed
	}

	in.receivedPositions, in.slowStreams = cmp.Or(f.ReceivedPositions, in.receivedPositions), f.SlowStreams
	for _, filter := range f.Filters {
		in.filters[filter.Pattern] = filter.Want
		if filter.Want == 0 {
			delete(in.filters, filter.Pattern)
		}
	}
	if in.exceedsBounds() {
		return ErrMalformed
	}
	return nil
}

// exceedsBounds reports whether the other end has sent more filters than the protocol allows.
func (in *IncomingFilters) exceedsBounds() bool {
	bytes := 0
	for pattern := range in.filters { // order-free: a sum
		bytes += len(pattern)
	}
	return len(in.filters) > FiltersMax || bytes > FilterBytesMax
}

// ChangeArgs returns the arguments of the operation mqtt.SetLeafFilters, which gives filters to the queue. They cover
// the frame f, which has just been applied. The result is nil if there are no current filters.
func (in *IncomingFilters) ChangeArgs(f *Frame) *mqtt.LeafArgs {
	if !in.isCurrent() {
		return nil
	}
	return &mqtt.LeafArgs{
		Filters:           f.Filters,
		IsCompleteList:    f.IsCompleteList,
		ReceivedPositions: in.receivedPositions,
		SlowStreams:       in.slowStreams,
	}
}

// CompleteArgs is like ChangeArgs, but covers all filters, which then replace those in the queue.
func (in *IncomingFilters) CompleteArgs() *mqtt.LeafArgs {
	if !in.isCurrent() {
		return nil
	}
	args := &mqtt.LeafArgs{IsCompleteList: true, ReceivedPositions: in.receivedPositions, SlowStreams: in.slowStreams}
	for _, pattern := range slices.Sorted(maps.Keys(in.filters)) {
		args.Filters = append(args.Filters, mqtt.LinkFilter{Pattern: pattern, Want: in.filters[pattern]})
	}
	return args
}

// isCurrent reports whether a complete list has come, and is not outdated.
func (in *IncomingFilters) isCurrent() bool { return in.filters != nil && !in.outdated }

// Recorded says that the queue has applied a result of ChangeArgs or CompleteArgs. The other end's report of what it
// has received is then used up. If it were submitted again later, it would lack the newer messages, and the queue would
// conclude that the other end has lost them.
func (in *IncomingFilters) Recorded(args *mqtt.LeafArgs) {
	recorded, latest := args.ReceivedPositions, in.receivedPositions
	if recorded == nil || latest == nil {
		return
	}
	if isSameReport := recorded.Sum() == latest.Sum(); isSameReport {
		in.receivedPositions = nil
	}
}
